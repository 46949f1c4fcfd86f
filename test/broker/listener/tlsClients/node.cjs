// Arguments: port, host name, CA, certificate, key, cipher, version. "" leaves one out. It sends its input.
const { readFileSync } = require("node:fs")

const [port, servername, ca, cert, key, ciphers, version] = process.argv.slice(2)
const socket = require("node:tls").connect({
  host: "127.0.0.1",
  port,
  servername,
  ca: readFileSync(ca),
  ...(cert ? { cert: readFileSync(cert), key: readFileSync(key) } : {}),
  ...(ciphers ? { ciphers } : {}),
  minVersion: `TLSv${version}`,
  maxVersion: `TLSv${version}`
}, () => socket.write(readFileSync(0)))
socket.on("data", () => socket.end()).on("error", ({ message }) => console.error(message))
