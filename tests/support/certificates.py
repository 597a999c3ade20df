"""Creates test certificates with the openssl command."""

import pathlib
import ssl
import subprocess

from programs import output_of


def _der(tag, content):
    """Encodes a DER value of less than 128 bytes, or of 256 bytes to 64 KiB."""
    length = bytes([len(content)]) if len(content) < 128 else b"\x82" + len(content).to_bytes(2, "big")
    return bytes([tag]) + length + content


KEYS = {"ecdsa": ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"], "rsa": ["-newkey", "rsa:2048"]}


class CertificateAuthority:
    """A CA whose `issue` returns the paths (certificate, key)."""

    def __init__(self, directory, name="ca"):
        self.directory = pathlib.Path(directory)
        self.directory.mkdir(exist_ok=True)
        self.certificate, self.key = self.directory / f"{name}.pem", self.directory / f"{name}.key"
        self.name = name
        output_of(
            "openssl",
            "req",
            "-x509",
            *KEYS["ecdsa"],
            "-nodes",
            "-keyout",
            self.key,
            "-out",
            self.certificate,
            "-days",
            60,
            "-subj",
            f"/CN={name}",
            "-addext",
            "keyUsage=critical,keyCertSign,cRLSign",  # required by RFC 5280, and by Python since 3.13
        )

    def issue(self, name, kind="ecdsa", days=60, alternative="DNS:localhost,IP:127.0.0.1", into=None, names_key=True):
        """`name` is the common name, or a whole subject such as /O=a/CN=b, which needs `into`.

        Without `names_key`, the certificate identifies its issuer only by name.
        """
        stem = self.directory / f"{self.name}-{into or name}"
        certificate, key, request = (stem.with_suffix(end) for end in (".pem", ".key", ".csr"))
        extensions = stem.with_suffix(".ext")
        extensions.write_text(
            f"subjectAltName={alternative}\nauthorityKeyIdentifier={'keyid' if names_key else 'none'}\n"
        )
        subject = name if name.startswith("/") else f"/CN={name}"
        output_of("openssl", "req", *KEYS[kind], "-nodes", "-keyout", key, "-out", request, "-utf8", "-subj", subject)
        output_of(
            "openssl",
            "x509",
            "-req",
            "-in",
            request,
            "-CA",
            self.certificate,
            "-CAkey",
            self.key,
            "-CAcreateserial",
            "-out",
            certificate,
            "-days",
            days,
            "-extfile",
            extensions,
        )
        return certificate, key

    def client_context(self, files):
        """For a client that trusts this CA, and presents the certificate `files`."""
        context = ssl.create_default_context(cafile=self.certificate)
        context.load_cert_chain(*files)
        return context

    def issue_encoded(self, tag, name):
        """Issues a certificate whose common name has this ASN.1 tag and exactly these bytes."""
        certificate, key = self.issue("x" * len(name), into=f"{tag}-{name.hex()}")
        body = ssl.PEM_cert_to_DER_cert(certificate.read_text())[4:]
        end = 4 + int.from_bytes(body[2:4], "big")
        signed, algorithm = body[:end].replace(_der(12, b"x" * len(name)), _der(tag, name)), body[end : end + 12]
        command = ["openssl", "dgst", "-sha256", "-sign", self.key]
        signature = subprocess.run(command, input=signed, capture_output=True, check=True).stdout
        certificate.write_text(ssl.DER_cert_to_PEM_cert(_der(48, signed + algorithm + _der(3, b"\0" + signature))))
        return certificate, key

    def revocation_list(self, *certificates, period=("-crldays", 60)):
        """Returns a CRL in PEM that revokes these certificates."""
        index, config, result = (self.directory / f"{self.name}.{end}" for end in ("index", "cnf", "crl"))
        index.write_text("")
        config.write_text(f"[ca]\ndefault_ca = own\n[own]\ndatabase = {index}\ndefault_md = sha256\n")
        command = "ca", "-config", config, "-cert", self.certificate, "-keyfile", self.key
        for certificate in certificates:
            output_of("openssl", *command, "-revoke", certificate)
        output_of("openssl", *command, "-gencrl", *period, "-out", result)
        return result.read_text()
