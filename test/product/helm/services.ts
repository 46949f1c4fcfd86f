// The program that stands beside the pods in their network: a DNS server, and the port of PostgreSQL.
// Usage: services.ts ADDRESS RECORDS_FILE [SOCKET_OF_POSTGRES]. It ends with its standard input.
import { createSocket } from "node:dgram"
import * as fs from "node:fs"
import * as net from "node:net"
import { pipeline } from "node:stream"

const [address = "", recordsFile = "", postgresSocket] = process.argv.slice(2)

const headerBytes = 12
const typeA = 1
const [found, noSuchName] = [0x8580, 0x8583]

/** RFC 1035, section 4.1. */
const responseTo = (query: Buffer): Buffer => {
  const labels: Array<string> = []
  let at = headerBytes
  for (let length; (length = query.readUInt8(at++)) > 0; at += length) {
    labels.push(query.toString("ascii", at, at + length))
  }
  const records: Record<string, ReadonlyArray<string>> = JSON.parse(fs.readFileSync(recordsFile, "utf8"))
  const known = records[labels.join(".").toLowerCase()] ?? []
  const addresses = query.readUInt16BE(at) === typeA ? known : []
  const head = Buffer.from(query.subarray(0, at + 4))
  head.writeUInt16BE(known.length > 0 ? found : noSuchName, 2)
  head.writeUInt16BE(addresses.length, 6)
  head.writeUInt32BE(0, 8)
  const recordOf = (one: string) =>
    Buffer.from([0xc0, headerBytes, 0, typeA, 0, 1, 0, 0, 0, 5, 0, 4, ...one.split(".").map(Number)])
  return Buffer.concat([head, ...addresses.map(recordOf)])
}

if (postgresSocket !== undefined) {
  net.createServer({ noDelay: true }, (client) => pipeline(client, net.connect(postgresSocket), client, () => {}))
    .listen(5432, address)
}
const dns = createSocket("udp4")
dns.on("message", (query, from) => dns.send(responseTo(query), from.port, from.address))
dns.bind(53, address, () => console.log("ready"))
process.stdin.on("end", () => process.exit(0)).resume()
