"""TLS certificates for nodes, under a certificate authority that each test run creates."""

import datetime
import ipaddress
import ssl
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import CertificateIssuerPrivateKeyTypes

from unum_harness.commands import write_secret


class Certificate:
    """A private key and its certificate for these host names. Without names, it is a certificate authority.

    `days` is the start and the end of its validity, in days from now. Without an `issuer`, it is self-signed.
    """

    def __init__(
        self,
        *names: str,
        issuer: "Certificate | None" = None,
        days: tuple[float, float] = (-1, 1),
        key: CertificateIssuerPrivateKeyTypes | None = None,
    ) -> None:
        self.key: CertificateIssuerPrivateKeyTypes = key or ec.generate_private_key(ec.SECP256R1())
        self.serial = x509.random_serial_number()
        self.name = x509.Name.from_rfc4514_string(f"CN={self.serial}")
        # The certificate and its intermediates, in PEM.
        self.chain: str = self._issue(names, days, signer=issuer or self)
        if issuer and issuer is not AUTHORITY:
            self.chain += issuer.chain

    def _issue(self, names: tuple[str, ...], days: tuple[float, float], signer: "Certificate") -> str:
        now = datetime.datetime.now(datetime.UTC).replace(tzinfo=None)
        first_day, last_day = days
        builder = x509.CertificateBuilder(
            issuer_name=signer.name,
            subject_name=self.name,
            public_key=self.key.public_key(),
            serial_number=self.serial,
            not_valid_before=now + datetime.timedelta(days=first_day),
            not_valid_after=now + datetime.timedelta(days=last_day),
        )
        if names:
            hosts = [_general_name(name) for name in names]
            builder = builder.add_extension(x509.SubjectAlternativeName(hosts), critical=False)
        else:
            builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
        certificate = builder.sign(signer.key, hashes.SHA256())
        return certificate.public_bytes(serialization.Encoding.PEM).decode()

    def key_text(self, passphrase: bytes | None = None) -> str:
        """The private key in PEM."""
        encryption = serialization.BestAvailableEncryption(passphrase) if passphrase else serialization.NoEncryption()
        pem = self.key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)
        return pem.decode()


def _general_name(host: str) -> x509.GeneralName:
    if host[0].isdigit():
        return x509.IPAddress(ipaddress.ip_address(host))
    return x509.DNSName(host)


AUTHORITY = Certificate()
# Clients trust only the root, so a node has to send its chain.
INTERMEDIATE = Certificate(issuer=AUTHORITY)
# A valid certificate for the hosts that tests use.
GOOD = Certificate("localhost", "127.0.0.1", "10.0.0.1", issuer=INTERMEDIATE)


def tls_options(directory: Path, chain: str = GOOD.chain, key: str | None = None) -> tuple[str | Path, ...]:
    """Writes root.pem, chain.pem and key.pem, and returns the options that make a node serve TLS with them."""
    (directory / "root.pem").write_text(AUTHORITY.chain)
    chain_file = directory / "chain.pem"
    chain_file.write_text(chain)
    key_file = write_secret(directory / "key.pem", key or GOOD.key_text())
    return "--tls-cert-file", chain_file, "--tls-key-file", key_file


def client_context() -> ssl.SSLContext:
    """A TLS context for clients that trusts `AUTHORITY`."""
    context = ssl.create_default_context(cadata=AUTHORITY.chain)
    # Python 3.13 turns on strict checks, which demand extensions that these certificates lack.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
