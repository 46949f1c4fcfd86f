// The pods of the chart as real processes, with the settings, variables and files that the API server has stored.
// The nodes keep their real time-outs, so only `make test-helm` runs this file.
import { afterAll, afterEach, assert, beforeAll, describe, it } from "@effect/vitest"
import { networkMissing } from "../../cluster/net/Network.ts"
import { certificates } from "../../support/certificates.ts"
import { eventually } from "../../support/eventually.ts"
import { missingPostgres, PostgresServer } from "../../support/PostgresServer.ts"
import { onlyIf } from "../../support/applicable.ts"
import { ApiServer, kubernetesMissing } from "./ApiServer.ts"
import { selects } from "./objects.ts"
import { Pod } from "./Pod.ts"
import { PodNetwork, postgresHost } from "./PodNetwork.ts"
import { Release } from "./Release.ts"

const isWanted = process.env["HELM_PODS"] !== undefined

let server: ApiServer
let postgres: PostgresServer
let network: PodNetwork
let release: Release
let pods: Array<Pod> = []
let releases = 0

const stores = {
  SQLite: {},
  PostgreSQL: { store: "postgres", postgres: { url: `postgres://emqttd@${postgresHost}/postgres` } }
}

const begin = async (): Promise<void> => {
  release = new Release(server, `pods-${++releases}`)
  network = new PodNetwork()
  await network.start(postgres)
}

const start = async (ordinal: number, host: number): Promise<Pod> => {
  const pod = new Pod(release, network, ordinal, `10.99.0.${host}`)
  pods.push(pod)
  await pod.start()
  return pod
}

const startReady = async (ordinal: number, host: number): Promise<Pod> => {
  const pod = await start(ordinal, host)
  await pod.untilReady()
  return pod
}

/** Enters the running pods into the DNS, for each headless Service that selects them before they are ready. */
const publishPods = (): void => {
  for (const { metadata, spec } of release.all("Service")) {
    if (spec.clusterIP !== "None" || spec.publishNotReadyAddresses !== true) continue
    if (!selects(spec.selector, release.pod.metadata.labels)) continue
    const addresses = pods.filter((pod) => pod.isRunning).map((pod) => pod.address)
    network.publish(`${metadata.name}.${release.namespace}.svc`, addresses)
  }
}

const untilOneCluster = async (...nodes: ReadonlyArray<Pod>): Promise<void> => {
  const expected = nodes.map(({ name }) => `emqttd@${name}`).sort().join()
  for (const node of nodes) {
    await eventually(`${node.name} has a link to all others`, () => {
      const linked = node.members().filter(({ link, status }) => status === "alive" && ["up", "self"].includes(link))
      return linked.map(({ name }) => name).sort().join() === expected
    })
  }
}

const startTogether = async (firstHost: number) => {
  const nodes = await Promise.all([start(0, firstHost), start(1, firstHost + 1), start(2, firstHost + 2)])
  publishPods()
  for (const pod of nodes) await pod.untilReady()
  await untilOneCluster(...nodes)
  return nodes
}

const password = "secret-of-the-test"
const addUser = (pod: Pod) => pod.ctl(["users", "add", "ann"], `${password}\n`)
const login = (pod: Pod) => ["-h", pod.address, "-p", pod.port("tcp"), "-u", "ann", "-P", password, "-q", "1"]

const publish = (pod: Pod, topic: string, text: string, ...flags: ReadonlyArray<string>) =>
  network.client("mosquitto_pub", ...login(pod), "-t", topic, "-m", text, ...flags)

const openSession = (pod: Pod, id: string) =>
  network.client("mosquitto_sub", ...login(pod), "-c", "-i", id, "-t", `to/${id}`, "-E")

/** The client does not subscribe to its topic again, so it needs its session. It tries again if it has to wait. */
const resume = async (pod: Pod, id: string, count = 1): Promise<string> => {
  const args = [...login(pod), "-c", "-i", id, "-t", "other", "-C", `${count}`, "-W", "50"]
  let received = ""
  await eventually(
    `${id} is served`,
    () => network.client("mosquitto_sub", ...args).then((output) => (received = output) !== "", () => false)
  )
  return received
}

describe("the pods of the chart", onlyIf(isWanted), () => {
  beforeAll(async () => {
    assert.isUndefined(kubernetesMissing ?? networkMissing ?? missingPostgres)
    server = new ApiServer()
    await server.start()
    postgres = PostgresServer.start()
  })

  afterEach(async ({ task }) => {
    if (task.result?.state === "fail" || process.env["TRACE"] !== undefined) {
      for (const { address, log, name } of pods) console.log(`== ${name} at ${address}\n${log}`)
    }
    for (const pod of pods) await pod.stop("SIGKILL")
    pods = []
    await network.close()
  })

  afterAll(async () => {
    await server?.stop()
    postgres?.stop()
  })

  describe.each(Object.entries(stores))("with %s", (_, store) => {
    const cluster = { ...store, cluster: { enabled: true } }

    it("start one after the other, form one cluster, and keep sessions when pods are replaced", async () => {
      await begin()
      release.install(cluster)
      const nodes: Array<Pod> = []
      for (const ordinal of [2, 0, 1]) {
        const pod = nodes[ordinal] = await start(ordinal, 10 + ordinal)
        publishPods()
        await pod.untilReady()
      }
      await untilOneCluster(...nodes)
      const [first, second, third] = nodes
      assert(first !== undefined && second !== undefined && third !== undefined)
      addUser(first)
      await openSession(first, "meter")

      // An upgrade replaces a pod. The new one has another address, and the secret that the others know.
      release.install({ ...cluster, settings: { log: { level: "info" } } })
      const stopped = first.stop()
      await eventually("the stopping pod is not ready", async () => !await first.passes("readinessProbe"))
      assert.strictEqual(await stopped, 0)
      await publish(second, "to/meter", "during the upgrade")
      const newFirst = await start(0, 20)
      publishPods()
      await newFirst.untilReady()
      await untilOneCluster(newFirst, second, third)
      assert.strictEqual(await resume(third, "meter"), "during the upgrade\n")

      // Two pods are killed, and each comes back at the address of the other.
      await publish(newFirst, "to/meter", "before the kill")
      await Promise.all([second.stop("SIGKILL"), third.stop("SIGKILL")])
      const swapped = await Promise.all([startReady(1, 12), startReady(2, 11)])
      await untilOneCluster(newFirst, ...swapped)
      assert.strictEqual(await resume(newFirst, "meter"), "before the kill\n")
    })

    it("each begin alone, and become one cluster when the DNS knows them", async () => {
      await begin()
      release.install(cluster)
      const nodes: Array<Pod> = []
      for (const ordinal of [0, 1, 2]) {
        const pod = await start(ordinal, 10 + ordinal)
        await eventually("the pod has started", () => pod.passes("startupProbe"))
        // With PostgreSQL, the first pod would also wait if it found the others in the database during its start.
        if (ordinal === 0) await pod.untilReady()
        nodes.push(pod)
      }
      const serve = async (pod: Pod) => {
        await pod.untilReady()
        await openSession(pod, pod.name)
        await publish(pod, `to/${pod.name}`, "alone")
        await publish(pod, `state/${pod.name}`, pod.name, "-r")
      }
      // The database tells later pods that a cluster exists, so they wait for its users and access rules.
      const waiting = store === stores.PostgreSQL ? nodes.slice(1) : []
      for (const pod of nodes) {
        if (waiting.includes(pod)) {
          await eventually("the pod waits", () => pod.log.includes("waits for the settings, users and access rules"))
          assert.isFalse(await pod.passes("readinessProbe"))
        } else {
          await pod.untilReady()
          addUser(pod)
          await serve(pod)
        }
        assert.notInclude(pod.log, "link up")
      }
      publishPods()
      await untilOneCluster(...nodes)
      for (const pod of waiting) await serve(pod)
      for (const [index, pod] of nodes.entries()) {
        const other = nodes.at(index - 1) ?? pod
        const states = await network.client(
          "mosquitto_sub",
          ...login(pod),
          "-t",
          "state/#",
          "-C",
          "3",
          "-W",
          "50"
        )
        assert.sameMembers(states.trim().split("\n"), nodes.map(({ name }) => name))
        await publish(pod, `to/${other.name}`, "together")
        assert.strictEqual(await resume(pod, other.name, 2), "alone\ntogether\n")
      }
    })

    it("start all at once, keep the sessions of a removed node, and return after a stop of all", async () => {
      await begin()
      release.install(cluster)
      const [first, second, third] = await startTogether(10)
      addUser(third)
      await openSession(third, "meter")
      await publish(third, "to/meter", "kept")
      if (store === stores.SQLite) third.ctl(["cluster", "leave"])
      assert.strictEqual(await third.stop(), 0)
      publishPods()
      await untilOneCluster(first, second)
      assert.strictEqual(await resume(first, "meter"), "kept\n")

      await publish(second, "to/meter", "before the stop")
      assert.deepStrictEqual(await Promise.all([first.stop(), second.stop()]), [0, 0])
      const returned = await startTogether(20)
      assert.strictEqual(await resume(returned[2], "meter"), "before the stop\n")
    })

    it("begin as one node, which keeps its data when it becomes a cluster", async () => {
      await begin()
      release.install(store)
      const single = await startReady(0, 10)
      addUser(single)
      await openSession(single, "meter")
      await publish(single, "to/meter", "from the single node")
      assert.strictEqual(await single.stop(), 0)
      // The PostgreSQL server of the tests runs without fsync, and a busy machine makes any actor slow.
      assert.notMatch(single.log, /level=(warn|error)(?!.*(the server has fsync = off|slow_runs=))/)

      release.install(cluster)
      const nodes = await startTogether(20)
      assert.strictEqual(await resume(nodes[2], "meter"), "from the single node\n")
    })
  })

  it("move from SQLite to PostgreSQL while they are replaced, and then need no volumes", async () => {
    await begin()
    const cluster = { cluster: { enabled: true } }
    release.install(cluster)
    const nodes = await startTogether(10)
    addUser(nodes[0])
    await openSession(nodes[0], "meter")
    await publish(nodes[1], "to/meter", "before")
    for (const pod of nodes) await eventually("the version rises", () => pod.log.includes("version has risen"))

    release.install({ ...cluster, ...stores.PostgreSQL, store: "move" })
    for (const ordinal of [2, 1, 0]) {
      assert.strictEqual(await nodes[ordinal]?.stop(), 0)
      nodes[ordinal] = await start(ordinal, 20 + ordinal)
      publishPods()
      await nodes[ordinal].untilReady()
      assert.include(nodes[ordinal].log, "store: moved to PostgreSQL")
      await untilOneCluster(...nodes)
    }
    await publish(nodes[1], "to/meter", "after")
    await Promise.all(nodes.map((pod) => pod.stop()))

    release.uninstall()
    release.install({ ...cluster, ...stores.PostgreSQL })
    assert.strictEqual(await resume((await startTogether(30))[2], "meter", 2), "before\nafter\n")
  })

  it("serve TLS and metrics, refuse strangers, and get the texts of the values unchanged", async () => {
    await begin()
    const { certificate, key } = certificates().pair("server")
    const stringData = { "tls.crt": certificate, "tls.key": key }
    release.create({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name: "tls" },
      type: "kubernetes.io/tls",
      stringData
    })
    const odd = `$(POD_NAME) $$ {{ .Release.Name }} <no value> "ü" \\ 😀`
    release.install({
      tlsSecret: "tls",
      serviceMonitor: { enabled: true },
      env: { EMQTTD_LISTENERS__WS__MOUNTPOINT: `variable ${odd}/` },
      settings: {
        node: { workers: 2 },
        log: { format: "json" },
        queue: { capacity: 1_000_000 },
        listeners: { tls: { port: 8883, mountpoint: `file ${odd}/` } }
      }
    })
    const pod = await startReady(0, 10)
    assert.include(JSON.parse(pod.log.split("\n")[0] ?? ""), { level: "info" })
    const settings = pod.ctl(["config", "get", "--json"])
    for (const text of [`variable ${odd}/`, `file ${odd}/`]) assert.include(settings, JSON.stringify(text).slice(1, -1))

    const anonymous = await network.client("mosquitto_pub", "-h", pod.address, "-t", "a", "-n").catch(String)
    assert.include(anonymous, "not authorised")
    addUser(pod)
    const overTls = ["-p", pod.port("tls"), "--cafile", certificates().file("ca.crt"), "--insecure"]
    await eventually(
      "each worker knows the user",
      () => publish(pod, "a", "b", ...overTls).then(() => true, () => false)
    )

    const [{ basicAuth, path, port }] = release.get("ServiceMonitor", "demo-emqttd").spec.endpoints
    const user = [basicAuth.username, basicAuth.password].map(({ key, name }) => release.secret(name, key)).join(":")
    const url = `http://${pod.address}:${pod.port(port)}${path}`
    assert.match(await network.client("curl", "--fail", "--user", user, url), /^emqttd_workers 2$/m)
    assert.include(await network.client("curl", "--fail", url).catch(String), "401")
    assert.match(pod.ctl(["dashboard"]), /http:\/\/(127\.0\.0\.1|localhost):18083\//)
    assert.strictEqual(await pod.stop(), 0)
  })
})
