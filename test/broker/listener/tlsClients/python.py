# Arguments: port, host name, CA, certificate, key, cipher, version. "" leaves one out. It sends its input.
import socket, ssl, sys, warnings

warnings.simplefilter("ignore")
port, name, ca, certificate, key, cipher, version = sys.argv[1:]
context = ssl.create_default_context(cafile=ca)
# The test CA has no key usage, which Python 3.13 demands.
context.verify_flags &= ~ssl.VERIFY_X509_STRICT
context.minimum_version = context.maximum_version = ssl.TLSVersion["TLSv" + version.replace(".", "_")]
if certificate:
    context.load_cert_chain(certificate, key)
if cipher:
    context.set_ciphers(cipher)
with context.wrap_socket(socket.create_connection(("127.0.0.1", int(port))), server_hostname=name) as tls:
    tls.send(sys.stdin.buffer.read())
    tls.recv(100)
