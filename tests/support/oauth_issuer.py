"""An OAuth 2.0 issuer with a key set at /jwks and a client-credentials endpoint at /token."""

import base64
import http.server
import json
import ssl
import subprocess
import tempfile
import threading
import time

ISSUER, AUDIENCE, CLIENT_SECRET = "https://issuer.example", "pgcursus", "client-secret"
CURVES = {"P-256": ("ES256", 32), "P-384": ("ES384", 48), "P-521": ("ES512", 66)}  # algorithm, coordinate size


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def openssl(*arguments, data=b""):
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


class Key:
    """A signing key. `kind` is a curve or the size of an RSA key, and `parameters` go into its JWK."""

    def __init__(self, key_id, kind="P-256", **parameters):
        self.algorithm, self.size = CURVES.get(kind) or ("RS256", kind // 8)
        family, option = ("EC", "ec_paramgen_curve") if kind in CURVES else ("RSA", "rsa_keygen_bits")
        self.private = openssl("genpkey", "-algorithm", family, "-pkeyopt", f"{option}:{kind}")
        der = openssl("pkey", "-pubout", "-outform", "DER", data=self.private)
        if kind in CURVES:  # the encoding ends with the point
            public = {"crv": kind, "x": base64url(der[-2 * self.size : -self.size]), "y": base64url(der[-self.size :])}
        else:  # the encoding ends with the modulus and five bytes for the exponent
            public = {"n": base64url(der[-5 - self.size : -5]), "e": "AQAB"}
        self.jwk = {"kid": key_id, "kty": family} | public | parameters

    def public_pem(self):
        return openssl("pkey", "-pubout", data=self.private)

    def sign(self, algorithm, data):
        pss = ["-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:digest"] if algorithm[0] == "P" else []
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(self.private)
            signature = openssl("dgst", f"-sha{algorithm[2:]}", "-sign", file.name, *pss, data=data)
        if algorithm[0] != "E":
            return signature
        # JWS has two integers of fixed size instead of their DER sequence.
        integers = signature[3 if signature[1] == 0x81 else 2 :]
        r, s = integers[2 : 2 + integers[1]], integers[4 + integers[1] :]
        return b"".join(part.lstrip(b"\0").rjust(self.size, b"\0") for part in (r, s))

    def token(self, lifetime=3600, algorithm=None, headers=None, **claims):
        """A claim with the value None is left out."""
        claims = {"iss": ISSUER, "aud": AUDIENCE, "sub": "root", "exp": time.time() + lifetime} | claims
        claims = {name: value for name, value in claims.items() if value is not None}
        header = {"alg": algorithm or self.algorithm, "kid": self.jwk["kid"]} | (headers or {})
        signed = ".".join(base64url(json.dumps(part).encode()) for part in (header, claims))
        return f"{signed}.{base64url(self.sign(header['alg'], signed.encode()))}"


class Issuer:
    """Publishes `keys` and signs with the first. `response`, a pair (status, body), replaces the key set. Requests
    for the key set hang while `is_responsive` is cleared."""

    def __init__(self, keys, certificate=None):
        self.keys, self.response, self.lifetime, self.fetches = keys, None, 3600, 0
        self.is_responsive = threading.Event()
        self.is_responsive.set()
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.issuer = self
        self.server.handle_error = lambda *_: None  # brokers abort some fetches
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*certificate)
            self.server.socket = context.wrap_socket(self.server.socket, server_side=True)
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.is_responsive.set()
        self.server.shutdown()
        self.server.server_close()

    def key_set(self):
        return json.dumps({"keys": [key.jwk for key in self.keys]})


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        issuer = self.server.issuer
        issuer.fetches += 1
        issuer.is_responsive.wait()
        self.respond(*(issuer.response or (200, issuer.key_set())))

    def do_POST(self):
        issuer = self.server.issuer
        form = self.rfile.read(int(self.headers["Content-Length"]))
        client, _, secret = base64.b64decode(self.headers["Authorization"].split()[1]).decode().partition(":")
        if b"grant_type=client_credentials" not in form or secret != CLIENT_SECRET:
            self.respond(401, '{"error": "invalid_client"}')
            return
        token = issuer.keys[0].token(sub=client, exp=int(time.time()) + issuer.lifetime)
        self.respond(200, json.dumps({"access_token": token, "token_type": "Bearer", "expires_in": issuer.lifetime}))

    def respond(self, status, body):
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass
