// Listing, acknowledging and silencing alerts: with ctl, over HTTP, with EMQX's endpoint, and in a cluster.
import { Effect } from "effect"
import { join } from "node:path"
import { expect, it, onTestFinished } from "vitest"
import { activeRows } from "../../../src/manage/health/alertRows.ts"
import { combinedActive, maxListed } from "../../../src/features/alerts/combineAlerts.ts"
import { fitsSubject, isInForce, silenceKind } from "../../../src/manage/health/Silence.ts"
import { ctlPrincipal } from "../../../src/manage/Principal.ts"
import { allNodes } from "../../../src/manage/server/allNodes.ts"
import { isLoss } from "../../../src/metrics/Alerts.ts"
import { defect } from "../../../src/metrics/generalAlerts.ts"
import { messageMissed, queueFull } from "../../../src/broker/session/alerts.ts"
import { alertRecordKind } from "../../../src/store/StoredState.ts"
import { runInProcess } from "../../cli/runInProcess.ts"
import { BrokerCluster, until } from "../../cluster/BrokerCluster.ts"
import { loadApi } from "../../support/loadApi.ts"
import { adminCall } from "../../support/adminCall.ts"
import { startHttpBroker } from "../../support/httpBroker.ts"

const start = async () => {
  const node = await startHttpBroker()
  onTestFinished(node.stop)
  const { log: { alerts }, settings } = node.broker.services
  const socket = join(settings.node.dataDir, "emqttd.sock")
  const ctl = (words: string) => runInProcess(["ctl", ...words.split(" "), "--socket", socket])
  return { node, alerts, ctl }
}

it("the API leaves out a missing client id, and the credentials that an error quotes", async () => {
  const { alerts, node } = await start()
  alerts.report(defect, "part", "postgres://me:p@ss@db/x refuses 'eyJhbGc.eyJzdWI.c2ln' for a@b")
  const row = (await adminCall(node, "GET", "/api/v1/alerts")).body.alerts.find(({ subject }) => subject === "part")
  expect(row.message).toContain("postgres://db/x refuses '(a token)' for a@b")
  expect(row).not.toHaveProperty("client_id")
})

it("ctl gives each alert of a kind its own advice", async () => {
  const { alerts, ctl } = await start()
  const finding = (subject: string, advice: string) => ({ kind: defect, subject, message: "failed", own: { advice } })
  alerts.update([defect], [finding("a", "Check the power."), finding("b", "Correct the password.")])
  const { stdout } = await ctl("alerts list")
  expect(stdout).toMatch(/^  a .*\n  Check the power\.$/m)
  expect(stdout).toMatch(/^  b .*\n  Correct the password\.$/m)
})

it("ctl says why a client was refused, although one refusal raises no alert", async () => {
  const { ctl, node } = await start()
  await expect(node.connect(5)).rejects.toThrow()
  expect((await ctl("alerts list")).stdout).toMatch(
    /^No alert is active\.\n\nRefused .*\n  127\.0\.0\.1 +1 connection refused\. Last reason: \w/m
  )
  expect(JSON.parse((await ctl("alerts list --json")).stdout).troubled_clients).toMatchObject([{ kind: "refused" }])
})

it("ctl acknowledges only the losses that the list has shown", async () => {
  const { alerts, ctl } = await start()
  const { id } = alerts.report(queueFull, "meter\u001b", "it was full", 10)
  const other = alerts.report(defect, "router", "it has crashed")
  const { stdout } = await ctl("alerts list")
  expect(stdout).toMatch(new RegExp(`^health: degraded\n\nerror: .*\n  meter\\\\u001b .* ${id}:10 [^]*^warning: `, "m"))
  alerts.report(queueFull, "meter\u001b", "it was full", 2)
  expect(await ctl(`alerts acknowledge ${id}:10`)).toMatchObject({ code: 0, stdout: expect.stringMatching(/: 1\n$/) })
  expect(alerts.active.filter(isLoss)).toMatchObject([{ count: 2 }])
  for (const words of [id, other.id, "--kind none"]) expect((await ctl(`alerts acknowledge ${words}`)).code).toBe(1)
  for (const words of ["", " a:0", ` ${id} --all`]) expect((await ctl(`alerts acknowledge${words}`)).code).toBe(2)
  await ctl("alerts acknowledge --all")
  expect(alerts.active.filter(isLoss)).toEqual([])
  expect(alerts.active).toContain(other)
  expect((await ctl("log audit")).stdout.match(/alert acknowledged.*queue_full/g)).toHaveLength(2)
  expect((await ctl("alerts history --kind queue_full --limit 1")).stdout).toMatch(/ ctl .*\n1 of 2 alerts\nnext page/)
  expect((await ctl("alerts kinds")).stdout).toMatch(/^queue_full +error +when acknowledged/m)
})

it("a silence covers a kind, a subject or both, and ends", async () => {
  const { alerts, ctl, node } = await start()
  for (const kind of [queueFull, defect]) for (const subject of ["a", "b"]) alerts.report(kind, subject, "x")
  const silenced = () => activeRows(node.broker).flatMap((row) => row.silenced ? `${row.kind} ${row.subject}` : [])
  for (
    const [selection, expected] of [
      ["--kind queue_full", ["queue_full a", "queue_full b"]],
      ["--subject a", ["queue_full a", "defect a"]],
      ["--kind defect --subject a*", ["defect a"]],
      ["--kind defect --subject b", ["defect b"]]
    ] as const
  ) {
    await ctl(`alerts silence ${selection} --for 1h --note why`)
    expect(silenced()).toEqual(expected)
    expect((await ctl("alerts silences")).stdout).toMatch(/until .* ctl +why\n$/)
    expect((await ctl(`alerts unsilence ${selection}`)).code).toBe(0)
    expect((await ctl(`alerts unsilence ${selection}`)).code).toBe(1)
  }
  await ctl("alerts silence --subject * --exact")
  expect(silenced(), "a * without the mark of a pattern, as 0.4.0 stored it").toEqual([])
  await ctl("alerts unsilence --subject *")
  expect(["acme/th-*", "th-*"].map((one) => fitsSubject(one, "th-1 (tenant acme)"))).toEqual([true, false])
  for (const body of [{}, { kind: "none" }, { subject: "" }, { subject: "\0" }, { subject: "a", milliseconds: 0 }]) {
    expect((await adminCall(node, "POST", "/api/v1/alerts/silences", { milliseconds: 1, ...body })).status).toBe(400)
  }

  const silences = node.broker.builtIn.records.of(silenceKind)
  const ended = { name: ":a", kind: null, subject: "a", note: "", by: "ctl", since: 1e12, until: Date.now() - 5_000 }
  silences.put(ended)
  expect(silenced()).toEqual([])
  expect(isInForce(ended, 1_000), "with a clock that is not set").toBe(false)
  for (let count = 1; count < silences.limit; count++) silences.put({ ...ended, name: `:${count}`, until: null })
  expect((await ctl("alerts silence --subject in-place-of-the-ended-one")).code).toBe(0)
  expect((await ctl("alerts silence --subject one-too-many")).stderr).toContain("1000 silences")
})

it("the list is bounded, and has each kind", async () => {
  const { alerts, node } = await start()
  alerts.report(defect, "", "x")
  const [row] = activeRows(node.broker).filter(({ kind }) => kind === "defect")
  const many = Array.from({ length: 2 * maxListed }, (_, at) => ({ ...row, kind: "k", severity: "error", subject: at }))
  const shown = combinedActive([{ health: "degraded", total: many.length + 1, alerts: [row, ...many] }])
  expect([shown.total, shown.alerts.length, shown.alerts.at(-1)]).toEqual([many.length + 1, maxListed, row])
})

it("/api/v5/alarms lists alerts, and deletes only those that have ended", async () => {
  const { alerts, node } = await start()
  alerts.report(queueFull, "meter", "it was full")
  for (const subject of ["a", "b", "c"]) alerts.resolve(defect, alerts.report(defect, subject, "x").subject)
  const call = (query: string, method = "GET", headers = node.as.viewer) =>
    fetch(`${node.url}/api/v5/alarms${query}`, { method, headers })
  const active = async () => (await (await call("")).json()).data[0]
  const time = expect.stringMatching(/^\d{4}-.*Z$/)
  expect(await active()).toMatchObject({ name: "queue_full/meter", activate_at: time, details: { count: 1 } })
  expect(await (await call("?activated=false&limit=2&page=2")).json()).toMatchObject({
    data: [{ deactivate_at: time, duration: expect.any(Number), message: "x" }],
    meta: { count: 3, hasnext: false }
  })
  expect([(await call("?activated=1")).status, (await call("", "DELETE")).status]).toEqual([400, 403])
  expect((await call("", "DELETE", node.as.administrator)).status).toBe(204)
  expect([alerts.ended.length, (await active()).name]).toEqual([0, "queue_full/meter"])
})

it("the diagnostics have the alerts, without names unless they are asked for", async () => {
  const { alerts, node } = await start()
  alerts.reportOfClient(queueFull, "secret-meter", "secret-topic")
  alerts.resolve(defect, alerts.report(defect, "secret-part", "secret-reason").subject)
  const report = async (query) => (await adminCall(node, "GET", `/api/v1/diagnostics${query}`)).body.nodes[0].alerts
  expect((await report("")).history).toMatchObject([{ kind: "defect", severity: "warning", count: 1 }])
  expect(JSON.stringify(await report(""))).not.toContain("secret-")
  expect(JSON.stringify(await report("?names=true")).match(/secret-/g)).toHaveLength(5)
})

it("one node responds for the cluster, and a node that leaves hands its alerts over", async () => {
  const cluster = new BrokerCluster()
  onTestFinished(() => cluster.stop())
  const [a, b] = await cluster.start("a", "b")
  const [ofA, ofB] = [a, b].map(({ broker }) => broker.services.log.alerts)
  await loadApi(a.broker, "/api/v1/alerts")
  const call = async (method: string, path: string, body?: object) => {
    const init = { method, headers: { "content-type": "application/json" }, body: JSON.stringify(body) }
    const api = allNodes(b.broker.api.handler, b.broker)
    return (await api(new Request(`http://localhost/api/v1/alerts${path}`, init), ctlPrincipal)).json()
  }
  for (const alerts of [ofA, ofB]) {
    alerts.report(queueFull, "meter", "full", 3)
    alerts.report(messageMissed, "oven", "denied", alerts === ofA ? 13 : 87)
    alerts.report(defect, "router", "x")
    for (const subject of ["1", "2", "3"]) alerts.resolve(defect, alerts.report(defect, subject, "x").subject)
  }
  const { id } = ofA.report(queueFull, "valve", "full")
  const listed = (await call("GET", "")).alerts.filter(({ kind }) => kind === "queue_full" || kind === "defect")
  expect(listed.map(({ also_on, subject }) => [subject, also_on?.length])).toEqual([
    ["meter", undefined],
    ["meter", undefined],
    ["valve", undefined],
    ["router", 1]
  ])
  const missed = (await call("GET", "")).alerts.filter(({ kind }) => kind === "message_missed")
  expect(missed.map(({ count }) => count)).toEqual([87, 13])
  const first = await call("GET", "/history?kind=defect&limit=4")
  const second = await call("GET", `/history?kind=defect&limit=4&after=${first.next}`)
  expect([first.total, first.alerts.length, second.next]).toEqual([6, 4, null])
  expect(new Set([...first.alerts, ...second.alerts].map((alert) => alert.id)).size).toBe(6)
  expect(await call("POST", "/acknowledge", { alerts: [{ id }] })).toMatchObject({
    acknowledged: [{ node: "a" }],
    remaining: 2
  })
  await call("POST", "/silences", { subject: "router", milliseconds: null })
  await until("the silence arrives", () => activeRows(a.broker).some(({ silenced }) => silenced))

  expect(await Effect.runPromise(a.broker.clusteredNode.leave([], {}))).toEqual([])
  expect(ofA.active.filter(isLoss)).toEqual([])
  const stored = async ({ broker }) =>
    (await Effect.runPromise(broker.engine.readRecords(alertRecordKind, "", 100)))
      .map(({ value }) => JSON.parse(Buffer.from(value).toString())).filter(({ is_loss }) => is_loss)
      .sort((one, other) => one.count - other.count)
  expect(await stored(a)).toEqual([])
  expect(await stored(b)).toMatchObject([{ id, node: "a", acknowledged_by: "ctl" }, { count: 6, ended_at: null }])
})
