// Keys, payloads and values, which the API returns as text or, if they are binary, in Base64.

export type Bytes = string | { base64: string };

export const bytesOf = (value: Bytes): Uint8Array<ArrayBuffer> =>
  typeof value === 'string'
    ? new TextEncoder().encode(value)
    : Uint8Array.from(atob(value.base64), (letter) => letter.charCodeAt(0));

export const hex = (bytes: Uint8Array, separator = ' '): string =>
  Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(separator);

// The text as it is, or binary data in hexadecimal.
export const textOf = (value: Bytes): string => (typeof value === 'string' ? value : `0x${hex(bytesOf(value), '')}`);

export function saveFile(name: string, parts: BlobPart[]): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob(parts, { type: 'application/octet-stream' })); // no type that could run
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}
