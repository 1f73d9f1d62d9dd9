"""Sends one message by SMTP. It blocks, so call it in a worker thread of anyio."""

from __future__ import annotations

import smtplib
from collections.abc import Mapping
from contextlib import closing, suppress
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import format_datetime, make_msgid
from typing import Any, Final

import anyio.from_thread

from kvagents.framework import Failed
from kvagents.framework.toolbox.tls import context_from_secrets
from kvagents.notify.config import Mail
from kvagents.notify.message import Deferred, Notification, Rejected, headline
from kvnode.transport.names import failed_lookup

TIMEOUT_S: Final = 30.0
PERMANENT: Final = 500
"""Reply codes from here on mean that a retry is pointless."""


def compose(mail: Mail, message: Notification) -> EmailMessage:
    """A plain-text mail in 7 bits, which every server accepts."""
    email = EmailMessage(SMTP.clone(cte_type="7bit"))
    # The library would decode an encoded word in the subject, line breaks included.
    email["Subject"] = headline(message.title or message.text).replace("=?", "= ?")
    email["From"], email["To"] = mail.sender, ", ".join(mail.recipients)
    email["Date"] = format_datetime(message.time)
    email["Message-ID"] = make_msgid(domain=mail.sender.partition("@")[2])
    email["Auto-Submitted"] = "auto-generated"
    if message.priority in ("high", "urgent"):
        email["Importance"] = "high"
    email.set_content(message.text)
    return email


def send_mail(mail: Mail, message: Notification, secret: Mapping[str, Any]) -> None:
    """Send a message. Raises :class:`Failed`, :class:`Deferred`, or :class:`Rejected` if a retry is pointless."""
    server = mail.server
    if "password" in secret and mail.security == "none":
        raise Failed("secrets", f"the password for {server} would be sent unencrypted: remove security: none")
    recipients = [one for one in mail.recipients if one in message.to or not message.to]
    if not recipients:  # they were removed from the channel meanwhile
        return
    try:
        refused = _submit(mail, compose(mail, message), recipients, secret)
    except smtplib.SMTPAuthenticationError as error:
        raise Failed(
            "unauthorized", f"{server} refused the user or password of the secrets file ({error.smtp_code})"
        ) from None
    except smtplib.SMTPRecipientsRefused as error:
        is_final = message.to and all(code >= PERMANENT for code, _ in error.recipients.values())
        raise (Rejected if is_final else Failed)(
            "rejected", f"{server} refused {_refusals(error.recipients)}"
        ) from None
    except smtplib.SMTPResponseException as error:
        kind = Rejected if isinstance(error, smtplib.SMTPDataError) and error.smtp_code >= PERMANENT else Failed
        raise kind("rejected", f"{server} answered {_reply(error.smtp_code, error.smtp_error)}") from None
    except UnicodeError:
        raise Failed("secrets", f"the user and password for {server} must be ASCII") from None
    except OSError as error:
        reason = failed_lookup(server.host, error) or headline(str(error))
        raise Failed("unreachable", f"cannot send mail through {server}: {reason}") from None
    if refused:
        text = f"{server} accepted the other recipients, but not {_refusals(refused)}"
        later = tuple(address for address, (code, _) in refused.items() if code < PERMANENT)
        raise Deferred(text, later) if later else Rejected("rejected", text)


def _submit(
    mail: Mail, email: EmailMessage, recipients: list[str], secret: Mapping[str, Any]
) -> Mapping[str, tuple[int, bytes]]:
    address = mail.server.host, mail.server.port, "localhost"  # a placeholder, which saves a DNS lookup
    tls = None if mail.security == "none" else context_from_secrets(secret.get("ca"))
    smtp: smtplib.SMTP
    if mail.security == "tls":
        smtp = smtplib.SMTP_SSL(*address, timeout=TIMEOUT_S, context=tls)
    else:
        smtp = smtplib.SMTP(*address, timeout=TIMEOUT_S)
    with closing(smtp):
        smtp.local_hostname = mail.greeting or _address_literal(smtp)
        if mail.security == "starttls":
            smtp.starttls(context=tls)
        if "password" in secret:
            smtp.login(str(secret.get("user", mail.sender)), str(secret["password"]))
        anyio.from_thread.check_cancelled()  # this thread outlives a delivery that was given up
        refused = smtp.send_message(email, mail.sender, recipients)
        with suppress(OSError):  # the mail is on its way, whatever happens now
            smtp.quit()
        return refused


def _address_literal(smtp: smtplib.SMTP) -> str:
    """The greeting that RFC 5321 prescribes for a host without a public name. Strict relays refuse a bare name."""
    assert smtp.sock is not None
    address = smtp.sock.getsockname()[0].partition("%")[0]
    return f"[IPv6:{address}]" if ":" in address else f"[{address}]"


def _refusals(refused: Mapping[str, tuple[int, bytes]]) -> str:
    return ", ".join(f"{address} ({_reply(*reply)})" for address, reply in refused.items())


def _reply(code: int, text: bytes | str) -> str:
    return f"{code} {headline(text.decode(errors='replace') if isinstance(text, bytes) else text)}"
