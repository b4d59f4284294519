"""Certificates for nodes that speak TLS, under one authority that each run makes anew."""

import datetime
import ipaddress
import ssl

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from unum_harness.commands import write_secret


class Certificate:
    """A key and its certificate, for these names; without any, for an authority. `days` count from today."""

    def __init__(self, *names, issuer=None, days=(-1, 1), key=None):
        self.key, self.serial = key or ec.generate_private_key(ec.SECP256R1()), x509.random_serial_number()
        self.name = x509.Name.from_rfc4514_string(f"CN={self.serial}")
        signer, now = issuer or self, datetime.datetime.now(datetime.UTC).replace(tzinfo=None)
        hosts = [
            x509.IPAddress(ipaddress.ip_address(name)) if name[0].isdigit() else x509.DNSName(name) for name in names
        ]
        builder = x509.CertificateBuilder(
            signer.name, self.name, self.key.public_key(), self.serial, *(now + datetime.timedelta(day) for day in days)
        )
        builder = builder.add_extension(
            x509.SubjectAlternativeName(hosts) if names else x509.BasicConstraints(True, None), not names
        )
        own = builder.sign(signer.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()
        self.chain = own + (issuer.chain if issuer and issuer is not AUTHORITY else "")

    def key_text(self, passphrase=None):
        encryption = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
        return self.key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption
        ).decode()


AUTHORITY = Certificate()
# Clients know only the root, so a node has to send its chain.
INTERMEDIATE = Certificate(issuer=AUTHORITY)
GOOD = Certificate("localhost", "127.0.0.1", "10.0.0.1", issuer=INTERMEDIATE)


def tls_options(directory, chain=GOOD.chain, key=None):
    """Writes the files, and returns the options that name them."""
    (directory / "root.pem").write_text(AUTHORITY.chain)
    (directory / "chain.pem").write_text(chain)
    return (
        "--tls-cert-file",
        directory / "chain.pem",
        "--tls-key-file",
        write_secret(directory / "key.pem", key or GOOD.key_text()),
    )


def client_context():
    """The `tls` of a connection that trusts the authority."""
    context = ssl.create_default_context(cadata=AUTHORITY.chain)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
