import type { TestClient } from "../../support/TestClient.ts"

/** Sends all payloads at once with QoS 1. Returns those that the broker has accepted. */
export const publishMany = async (client: TestClient, topic: string, payloads: ReadonlyArray<string>) => {
  const packet = { cmd: "publish", qos: 1, dup: false, retain: false, topic } as const
  client.send(...payloads.map((payload) => ({ ...packet, payload, messageId: client.nextPacketIdentifier() })))
  const accepted: Array<string> = []
  for (const payload of payloads) if (((await client.receive("puback")).reasonCode ?? 0) < 0x80) accepted.push(payload)
  return accepted
}

/** Returns the payloads that the broker has accepted. */
export const publishUntilRefused = async (client: TestClient, topic: string): Promise<ReadonlyArray<string>> => {
  const accepted: Array<string> = []
  for (let sent = 0; sent === accepted.length; sent += 4) {
    if (sent > 10_000) throw new Error("nothing was refused")
    accepted.push(...await publishMany(client, topic, [0, 1, 2, 3].map((at) => `${sent + at}`.padEnd(10_000))))
  }
  return accepted
}

export const receiveAll = async (client: TestClient, payloads: ReadonlyArray<string>): Promise<void> => {
  for (const payload of payloads) await client.acknowledge(await client.receive("publish", { payload }))
  await client.expectNothing()
}
