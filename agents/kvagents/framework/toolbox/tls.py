"""TLS for connections to devices and services."""

from __future__ import annotations

import ssl


def client_context(ca: str | None = None, certificate: str | None = None, key: str | None = None) -> ssl.SSLContext:
    """Trust the CA in the file `ca`, or else the system's; optionally present a certificate. Raises OSError."""
    context = ssl.create_default_context(cafile=ca or None)
    if ca:
        # Python 3.13 demands extensions that home-made CAs often lack. Chain, dates and host name are still checked.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    if certificate is not None:
        context.load_cert_chain(certificate, key, password=lambda: "")  # never prompt
    return context
