// The readings of a room in Protobuf and CBOR, and brokers with declarations for them.
import { encode } from "cborg"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, onTestFinished } from "vitest"
import { runInProcess } from "../../cli/runInProcess.ts"
import { adminCall } from "../../support/adminCall.ts"

export const roomProto = `syntax = "proto3";\nmessage Room {\n  float temp = 1;\n  uint64 serial = 2;\n}\n`
export const roomSchema = JSON.stringify({ required: ["temp"], properties: { temp: { type: "number", maximum: 60 } } })

/** Its serial is 2^64 - 1. */
export const room = (temp: number): Buffer => {
  const payload = Buffer.from("0d0000000010ffffffffffffffffff01", "hex")
  payload.writeFloatLE(temp, 1)
  return payload
}
export const roomJson = (temp: number): string => `{"temp":${temp},"serial":18446744073709551615}`

export const cbor = (value: unknown): Buffer => Buffer.from(encode(value))

/** Returns the path of a new file. */
export const fileWith = (name: string, content: string | Buffer): string => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-payloads-"))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, name), content)
  return join(folder, name)
}

export const ctl = ({ broker }, ...args: Array<string>) =>
  runInProcess(["ctl", "--data", broker.currentSettings.node.dataDir, ...args])

/** Returns the output of a command that has to succeed. */
export const ok = async (node, ...args: Array<string>): Promise<string> => {
  const { code, stderr, stdout } = await ctl(node, ...args)
  expect(code, stdout + stderr).toBe(0)
  return stdout
}

export const get = async (node, path: string) => (await adminCall(node, "GET", `/api/v1/${path}`)).body

export const declareRooms = (node, ...more: Array<string>) =>
  ok(node, "payloads", "add", "rooms", "--topic", "rooms/+", "--proto", fileWith("room.proto", roomProto), ...more)

/** Returns the reason code of the PUBACK. */
export const send = async (client, topic: string, payload: Buffer | string, retain = false): Promise<number> => {
  client.send({ cmd: "publish", topic, payload, qos: 1, retain, dup: false, messageId: client.nextPacketIdentifier() })
  return (await client.receive("puback")).reasonCode ?? 0
}
