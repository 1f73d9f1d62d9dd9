"""TLS for connections to devices and services."""

from __future__ import annotations

import ssl

from kvagents.framework.errors import Failed


def client_context(ca: str | None = None, certificate: str | None = None, key: str | None = None) -> ssl.SSLContext:
    """Trust the CA in the file `ca`, or else the system's; optionally present a certificate. Raises OSError."""
    context = ssl.create_default_context(cafile=ca or None)
    if ca:
        # Python 3.13 demands extensions that home-made CAs often lack. Chain, dates and host name are still checked.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if certificate is not None:
        context.load_cert_chain(certificate, key, password=lambda: "")  # never prompt
    return context


def context_from_secrets(ca: str | None, certificate: str | None = None, key: str | None = None) -> ssl.SSLContext:
    """Create a :func:`client_context` from the files that the secrets file names. Raises :class:`Failed`."""
    try:
        return client_context(ca, certificate, key)
    except (ssl.SSLError, ValueError):
        reason = "expected the PEM format, and a key that fits its certificate and has no password"
    except OSError as error:
        reason = str(error.strerror)
    given = {"ca": ca, "certificate": certificate, "key": key}
    keys = " or ".join(name for name, file in given.items() if file)  # a value may be a pasted key
    raise Failed("secrets", f"the certificate file at {keys} in the secrets file cannot be loaded: {reason}")
