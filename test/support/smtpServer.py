# The SMTP server of SmtpServer.ts. It prints each mail as a line of JSON, and delivers nothing.
import asyncio, email, email.policy, json, ssl, sys
from aiosmtpd.smtp import SMTP, AuthResult

options = json.loads(sys.argv[1])
context = None
if options["tls"] != "none":
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(options["certificate"], options["key"])


def say(**event):
    print(json.dumps(event), flush=True)


def authenticate(server, session, envelope, mechanism, data):
    say(login=data.login.decode())
    return AuthResult(success=data.password.decode() == options.get("password"), handled=False)


greylisted = set()


class Handler:
    async def handle_RCPT(self, server, session, envelope, address, _):
        if address.startswith("unknown"):
            return "550 No such user"
        if address.startswith("later"):
            return "451 Try again later"
        if address.startswith("grey") and address not in greylisted:
            greylisted.add(address)
            return "450 Greylisted"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.original_content, policy=email.policy.SMTP)
        say(mail={
            "helo": session.host_name,
            "from": envelope.mail_from,
            "to": envelope.rcpt_tos,
            "isEncrypted": server.transport.get_extra_info("ssl_object") is not None,
            "headers": {name.lower(): str(value) for name, value in mail.items()},
            "text": mail.get_content().replace("\r\n", "\n"),
        })
        return "250 OK"


def protocol():
    # It also offers a login without TLS, so a test sees a client that would take it.
    return SMTP(Handler(), hostname="localhost", tls_context=context if options["tls"] == "starttls" else None,
                authenticator=authenticate, auth_required="password" in options, auth_require_tls=False)


async def main():
    loop = asyncio.get_running_loop()
    server = await loop.create_server(protocol, "127.0.0.1", 0, ssl=context if options["tls"] == "implicit" else None)
    say(port=server.sockets[0].getsockname()[1])
    await loop.run_in_executor(None, sys.stdin.read)  # ends with the test's process


asyncio.run(main())
