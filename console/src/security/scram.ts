// Computes SCRAM credentials (RFC 5802, section 3) in the format of RFC 5803, so that a new password never leaves the browser.
// Web Crypto needs localhost or HTTPS, as the console does.

const iterations = 20000; // as `pgcursus user add`
const utf8 = (text: string) => new TextEncoder().encode(text);
const base64 = (bytes: ArrayBuffer | Uint8Array) => btoa(String.fromCharCode(...new Uint8Array(bytes)));
const randomBytes = (count: number) => crypto.getRandomValues(new Uint8Array(count));

export async function credential(password: string, bits: 256 | 512): Promise<string> {
  const { subtle } = crypto;
  const hash = `SHA-${bits}`;
  const salt = randomBytes(16);
  const secret = await subtle.importKey('raw', utf8(password), 'PBKDF2', false, ['deriveBits']);
  const salted = await subtle.deriveBits({ name: 'PBKDF2', hash, salt, iterations }, secret, bits);
  const key = await subtle.importKey('raw', salted, { name: 'HMAC', hash }, false, ['sign']);
  const storedKey = await subtle.digest(hash, await subtle.sign('HMAC', key, utf8('Client Key')));
  const serverKey = await subtle.sign('HMAC', key, utf8('Server Key'));
  return `SCRAM-${hash}$${iterations}:${base64(salt)}$${base64(storedKey)}:${base64(serverKey)}`;
}

export const randomPassword = (): string => base64(randomBytes(24)).replaceAll('+', '-').replaceAll('/', '_');
