// Commands whose standard output cannot be written.
import { existsSync } from "node:fs"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { onlyIf } from "../../support/applicable.ts"
import { brokerProgram } from "../../support/brokerCommand.ts"
import { type InnerBroker, startInnerBroker } from "../../support/innerBroker.ts"
import { emqttd, run } from "./clientProgram.ts"

let inner: InnerBroker
beforeAll(async () => void (inner = await startInnerBroker()))
afterAll(() => inner.stop())

const onFullDisk = (...words: ReadonlyArray<string | number>) =>
  run(
    { command: "/bin/sh", args: ["-c", '"$@" >/dev/full', "sh", brokerProgram.command, ...brokerProgram.args] },
    words
  )
const failure = { code: 74, stderr: expect.stringMatching(/^emqttd: cannot write to standard output: .+\n$/) }

describe("on a full disk", onlyIf(existsSync("/dev/full")), () => {
  it.each([1, 2] as const)("sub fails, and acknowledges only what it has written (QoS %i)", async (qos) => {
    const name = `full-${qos}`
    const reader = await inner.connect(4, { clientId: name, clean: false })
    await reader.subscribe(name, qos)
    await reader.disconnect()
    const publisher = await inner.connect(5)
    for (const payload of ["a", "b", "c"]) await publisher.publish(name, payload, { qos })
    const words = ["-h", "127.0.0.1", "-p", inner.broker.addresses[0].port, "-t", name, "-q", qos, "-c", "-i", name]
    expect(await onFullDisk("sub", ...words)).toMatchObject(failure)
    expect((await run(emqttd("sub"), [...words, "-C", 1])).stdout).toBe("a\n")
    expect((await run(emqttd("sub"), [...words, "-C", 2])).stdout).toBe("b\nc\n")
  })

  it("other commands fail too", async () => {
    expect(await onFullDisk("pub", "--help")).toMatchObject(failure)
    expect(await onFullDisk("ctl", "--help")).toMatchObject(failure)
  })
})
