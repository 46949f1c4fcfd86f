// Scripts read the responses of `emqttd ctl … --json`. releasedResponses.json has the fields of released responses with
// their types: each of them stays, and keeps its type. New fields need no entry.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { freePort } from "../support/freePort.ts"
import { TestClient } from "../support/TestClient.ts"
import { EmqttdProcess, run } from "./EmqttdProcess.ts"
import { runInProcess } from "./runInProcess.ts"
import { WorkerNode } from "./WorkerNode.ts"
import released from "./releasedResponses.json" with { type: "json" }

/** The types of each field, such as "clients[].user_name": "null string". */
type Fields = Readonly<Record<string, string>>

const fieldsOf = (response: unknown): Fields => {
  const found = new Map<string, Set<string>>()
  const look = (value: unknown, keyPath: string): void => {
    const type = value === null ? "null" : Array.isArray(value) ? "array" : typeof value
    // A part of the supervision tree looks the same at every depth.
    const name = keyPath.replace(/(children\[\]\.)+/, "children[].")
    found.set(name, (found.get(name) ?? new Set()).add(type))
    if (Array.isArray(value)) { for (const one of value) look(one, `${keyPath}[]`) }
    else if (typeof value === "object" && value !== null) {
      for (const [key, one] of Object.entries(value)) look(one, keyPath === "" ? key : `${keyPath}.${key}`)
    }
  }
  look(response, "")
  return Object.fromEntries([...found].map(([name, types]) => [name, [...types].toSorted().join(" ")]))
}

/** Returns a line for each released field that is missing or has another type. */
const lost = (before: Fields, now: Fields): ReadonlyArray<string> =>
  Object.entries(before).flatMap(([name, types]) => {
    const present = now[name]?.split(" ") ?? ["missing"]
    return present.every((type) => types.split(" ").includes(type))
      ? []
      : [`${name}: ${present.join(" ")}, was ${types}`]
  })

/** The commands run in their order. */
const keepFields = (commands: Readonly<Record<string, Fields>>, ctl: (command: string) => Promise<string>) => {
  for (const [command, fields] of Object.entries(commands)) {
    it(command, async () => {
      assert.deepStrictEqual(lost(fields, fieldsOf(JSON.parse(await ctl(command)))), [])
    })
  }
}

const ctlOf = (data: string) => async (line: string): Promise<string> => {
  const args = ["ctl", ...line.split(" "), "--json", "--data", data]
  const readsPassword = /^users (?:add|password) /.test(line)
  const { stderr, stdout } = await (readsPassword ? run(args, { input: "secret\n" }) : runInProcess(args))
  assert.notStrictEqual(stdout, "", `${line}: ${stderr}`)
  return stdout
}

describe("the fields of emqttd ctl … --json", () => {
  describe("on one node", () => {
    const data = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-fields-"))
    const peerData = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-fields-"))
    const clients: Array<TestClient> = []
    let node: EmqttdProcess
    let peer: EmqttdProcess
    let peerAddress = ""
    beforeAll(async () => {
      const settings = [
        "access.anonymous=loopback",
        "authentication.links=users,anonymous",
        "authorization.sources=built_in,default"
      ]
      const listen = ["--host", "127.0.0.1", "--port", "0", "--set", "listeners.ws.enabled=false"]
      const clustered = async () => ["--cluster-listen", `127.0.0.1:${await freePort()}`]
      node = new EmqttdProcess([
        ...["--data", data, ...listen, ...await clustered()],
        ...settings.flatMap((one) => ["--set", one])
      ])
      const [flag = "", address = ""] = await clustered()
      peerAddress = address
      peer = new EmqttdProcess(["--data", peerData, ...listen, flag, address])
      await peer.told(/is ready/)
      const port = Number((await node.told(/tcp:\/\/127\.0\.0\.1:(\d+)/))[1])
      await node.told(/is ready/)
      await run(["ctl", "users", "add", "ann", "--data", data], { input: "secret\n" })
      for (const more of [{ clientId: "one" }, { clientId: "two", username: "ann", password: Buffer.from("secret") }]) {
        clients.push(await (await TestClient.open(port, 5)).connect(more))
      }
    })
    afterAll(() => {
      for (const client of clients) client.drop()
      for (const one of [node, peer]) one.kill()
      for (const one of [data, peerData]) fs.rmSync(one, { recursive: true, force: true })
    })
    keepFields(released.node, (command) => ctlOf(data)(command.replace("PEER", peerAddress)))
  })

  describe("on a node with workers", () => {
    let node: WorkerNode
    beforeAll(async () => {
      node = await WorkerNode.start()
      await node.spread()
    })
    afterAll(() => node.close())
    keepFields(released.workers, (command) => ctlOf(node.directory)(command))
  })
})
