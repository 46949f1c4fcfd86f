// A plugin for memorySum.long.deno-release.test.ts. A message makes the worker of its publisher grow to the resident size in the payload.
import process from "node:process"

const ballast: Array<Uint8Array> = []

const onMessage = (message: { json(): number }): void => {
  ballast.push(new Uint8Array(Math.max(0, message.json() - process.memoryUsage.rss())).fill(1))
}

export default { api: 1, topics: ["grow"], hooks: { onMessage } }
