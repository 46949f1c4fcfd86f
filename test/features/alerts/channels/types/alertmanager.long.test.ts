// Debian's Alertmanager on loopback, without gossip. Its only receiver sends nothing.
import { assert, it } from "@effect/vitest"
import { spawn } from "node:child_process"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { onTestFinished } from "vitest"
import type { Notification } from "../../../../../src/features/alerts/channels/Channel.ts"
import { eventually } from "../../../../support/eventually.ts"
import { freePort } from "../../../../support/freePort.ts"
import { ended, programAt } from "../../../../support/serverProcess.ts"
import { hostileNotification, notification, row, send } from "./sending.ts"

const program = programAt("prometheus-alertmanager")
const missing = program === undefined ? "Alertmanager is missing: apt-get install prometheus-alertmanager" : undefined

const startAlertmanager = async (): Promise<string> => {
  const folder = mkdtempSync(join(tmpdir(), "emqttd-alertmanager-"))
  writeFileSync(join(folder, "settings.yml"), "route: { receiver: none }\nreceivers: [{ name: none }]\n")
  const address = `127.0.0.1:${await freePort()}`
  const flags = ["--config.file=settings.yml", "--storage.path=.", "--cluster.listen-address="]
  const server = spawn(program ?? "", [...flags, `--web.listen-address=${address}`], { cwd: folder, stdio: "ignore" })
  onTestFinished(async () => {
    await ended(server, "SIGKILL")
    rmSync(folder, { recursive: true, force: true })
  })
  const isReady = () => fetch(`http://${address}/-/ready`).then(async (one) => await one.text() === "OK", () => false)
  await eventually("Alertmanager is ready", isReady)
  return `http://${address}`
}

interface Listed {
  readonly labels: Readonly<Record<string, string>>
  readonly annotations: Readonly<Record<string, string>>
}

it.skipIf(missing)("Alertmanager has each alert once, from its begin to its end", async () => {
  const url = await startAlertmanager()
  const after = async (one: Notification, address = url): Promise<ReadonlyArray<Listed>> => {
    assert.isUndefined(await send({ type: "alertmanager", url: address }, one))
    return JSON.parse(await (await fetch(`${url}/api/v2/alerts`)).text())
  }
  const subjects = (all: ReadonlyArray<Listed>) => all.map(({ labels }) => labels["subject"])
  const [a, b] = [row({ subject: "a" }), row({ subject: "b" })]

  assert.sameMembers(subjects(await after(notification({ began: [a, b] }))), ["a", "b"])
  const [refreshed, ...others] = await after(
    notification({ node: "b@host", ended: [b], active: [{ ...a, count: 9, message: "9 are lost." }] }),
    `${url}/api/v2/alerts`
  )
  assert.isEmpty(others)
  assert.deepStrictEqual(refreshed?.labels, {
    alertname: "queue_full",
    severity: "error",
    node: "a@host",
    subject: "a",
    service: "emqttd",
    cluster: "emqttd"
  })
  assert.include(refreshed?.annotations, { count: "9", description: "9 are lost." })
  assert.deepStrictEqual(subjects(await after(notification({ ended: [a], began: [a] }))), ["a"])
  // The clock has gone back since the second one began.
  assert.isEmpty(await after(notification({ silenced: [a], ended: [{ ...b, started_at: Date.now() + 3_600_000 }] })))

  const last = await after({ ...hostileNotification, isTest: true }, `${url}/`)
  assert.sameMembers(last.map(({ labels }) => labels["alertname"]), ["queue_full", "message_rule", "test"])
  const further = await after(notification({ id: "n2", notices: hostileNotification.notices }))
  assert.lengthOf(further.filter(({ labels }) => labels["alertname"] === "message_rule"), 2)
})
