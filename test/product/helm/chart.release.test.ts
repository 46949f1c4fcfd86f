// The Helm chart, checked by Helm and by a real API server. pods.release.test.ts runs its pods.
import { afterAll, assert, beforeAll, describe, it } from "@effect/vitest"
import { Result } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { parseSettings } from "../../../src/config/parseSettings.ts"
import { projectRoot } from "../../support/brokerCommand.ts"
import { ApiServer, kubernetesMissing } from "./ApiServer.ts"
import { decoded } from "./decoded.ts"
import { environmentOf } from "./environmentOf.ts"
import { selects } from "./objects.ts"
import { Release } from "./Release.ts"

if (kubernetesMissing !== undefined) console.log(`skipped: ${kubernetesMissing}`)

const cluster = { cluster: { enabled: true } }
const postgres = { store: "postgres", postgres: { url: "postgres://emqttd:p%40ss$(word)@db/mqtt" } }

const manual = ["docs/guides/kubernetes.md", "docs/reference/platforms.md"]
  .map((page) => fs.readFileSync(path.join(projectRoot, page), "utf8")).join("\n")
const examples = [...manual.matchAll(/^```yaml\n(.*?)^```$/gms)].map(([, text = ""]) => text)

describe.skipIf(kubernetesMissing !== undefined)("the chart", () => {
  let server: ApiServer
  /** This release is never installed. */
  let trial: Release

  beforeAll(async () => {
    server = new ApiServer()
    await server.start()
    trial = new Release(server, "trial")
  })
  afterAll(() => server.stop())

  it.each([
    ["one node with SQLite", {}],
    ["one node with PostgreSQL", postgres],
    ["a cluster with SQLite", cluster],
    ["a cluster with PostgreSQL", { ...cluster, ...postgres }],
    ["a cluster that moves to PostgreSQL", { ...cluster, ...postgres, store: "move" }],
    ["all other values", {
      image: { digest: `sha256:${"0".repeat(64)}` },
      imagePullSecrets: [{ name: "registry" }],
      fullnameOverride: "n".repeat(52),
      cluster: { enabled: true, replicas: 5, maxUnavailable: 0 },
      sqlite: { size: "1.5Ti", storageClass: "123" },
      existingSecret: "true",
      secretMounts: ["one.example", "2"],
      service: { type: "LoadBalancer", nodePorts: { tcp: 31_883 }, loadBalancerSourceRanges: ["10.0.0.0/8"] },
      serviceMonitor: { enabled: true, labels: { release: "1" } },
      probes: { liveness: null },
      settings: { authentication: null, log: null },
      podLabels: { on: "yes" },
      serviceAccountName: "broker",
      priorityClassName: "high",
      nodeSelector: { disk: "fast" },
      tolerations: [{ operator: "Exists" }],
      topologySpreadConstraints: [{
        topologyKey: "rack",
        maxSkew: 1,
        whenUnsatisfiable: "DoNotSchedule",
        labelSelector: {}
      }],
      extraVolumes: [{ name: "out", emptyDir: {} }],
      extraVolumeMounts: [{ name: "out", mountPath: "/out" }]
    }]
  ])("is valid and restricted for %s", (_, values) => assert.include(trial.validate(values), "kind: Service"))

  it("is valid for each example of the manual", () => {
    assert.isAbove(examples.length, 3)
    for (const example of examples) {
      const [, file = ""] = /^ {2}emqttd\.toml: \|\n((?: {4}.*\n)+)/m.exec(trial.validate(example)) ?? []
      const url = file.includes('"postgres"') ? { EMQTTD_STORE__URL: postgres.postgres.url } : {}
      assert.isNotEmpty(decoded(file, url).listeners)
    }
  })

  it("would not pass with a misspelt field, or with root", () => {
    assert.throws(() => trial.validate({ resources: { limit: {} } }), /unknown field.*resources\.limit/)
    assert.throws(() => trial.validate({ podSecurityContext: { runAsUser: 0 } }), /PodSecurity "restricted/)
  })

  it.each<[object, RegExp]>([
    [{ replicas: 3 }, /replicas.*not allowed/],
    [{ cluster: { enabled: "false" } }, /cluster.enabled/],
    [{ image: { tag: 1.1 } }, /image.tag/],
    [{ files: { "../passwd": "" } }, /\.\.\/passwd/],
    [{ files: { note: "\u0085" } }, /control character/],
    [{ fullnameOverride: "1st" }, /must begin with a letter/],
    [{ store: "postgres" }, /needs either postgres.url or postgres.existingSecret/],
    [{ postgres: postgres.postgres }, /no effect without store=postgres/],
    [{ ...cluster, sqlite: { existingClaim: "mine" } }, /only for one node/],
    [{ settings: { listeners: { tls: { port: 8883 } } } }, /tls needs a certificate/],
    [{ settings: { listeners: { more: { port: 1883 } } } }, /tcp has the same port as the listener more/],
    [{ service: { ports: { wss: 443 } } }, /wss, which is no enabled listener/],
    [{ settings: { outbound: { allow: [null] } } }, /cannot be written as TOML/],
    [{ settings: { http: { port: 80 } } }, /sets settings.http.port itself/],
    [{ settings: { node: { data_dir: "/data" } } }, /sets settings.node.data_dir itself/],
    [{ env: { EMQTTD_STORE__ENGINE: "memory" } }, /sets env.EMQTTD_STORE__ENGINE itself/]
  ])("refuses %j", (values, message) => assert.throws(() => trial.render(values), message))

  it("keeps its secret over upgrades, and replaces the pods only if their settings change", () => {
    const release = new Release(server, "upgrades")
    const stateAfter = (values: object) => {
      release.install({ ...cluster, ...values })
      return { secret: release.get("Secret", "demo-emqttd").data, pod: release.pod }
    }
    const first = stateAfter({})
    assert.match(release.secret("demo-emqttd", "cluster-secret"), /^\w{48}$/)
    assert.deepStrictEqual(stateAfter({ cluster: { enabled: true, replicas: 5 } }), first)
    const changed = stateAfter({ files: { "acl.toml": "" } })
    assert.deepStrictEqual(changed.secret, first.secret)
    assert.notDeepEqual(changed.pod, first.pod)
    assert.notInclude(trial.render(cluster), first.secret["cluster-secret"])
  })

  it("keeps the volume of one node when it is uninstalled, and takes it again", () => {
    const release = new Release(server, "volumes")
    release.install({})
    release.uninstall()
    assert.deepStrictEqual(release.objects.map(({ metadata }) => metadata.name), ["data-demo-emqttd-0"])
    release.install({})
    assert.deepInclude(release.pod.spec.volumes, {
      name: "data",
      persistentVolumeClaim: { claimName: "data-demo-emqttd-0" }
    })
  })

  it("gives the broker settings that fit the other objects", () => {
    const release = new Release(server, "123", "true")
    release.install({
      ...cluster,
      ...postgres,
      ipv6: true,
      serviceMonitor: { enabled: true },
      shutdown: { delaySeconds: 20, timeoutSeconds: 600 },
      service: { ports: { mqtt: 80 } },
      settings: { log: { format: "json" }, listeners: { tcp: { enabled: false }, ws: null, mqtt: { port: 1884 } } }
    })
    const environment = environmentOf(release, { name: "true-emqttd-0", address: "fd00::7" })
    const settings = decoded(release.get("ConfigMap", "true-emqttd").data["emqttd.toml"] ?? "", environment)
    const { labels } = release.pod.metadata
    assert.deepInclude(settings.cluster, {
      discovery: "true-emqttd-nodes.123.svc:4370",
      listen: "[fd00::7]:4370",
      drainTimeoutMillis: 300_000
    })
    assert.deepStrictEqual([settings.log.format, settings.http.address], ["json", "::"])
    const open = settings.listeners.filter(({ enabled }) => enabled).map(({ address, port }) => [address, port])
    assert.deepStrictEqual(open, [["::", 1884]])
    const stopMillis = settings.node.shutdownDelayMillis + settings.node.shutdownTimeoutMillis
    assert.strictEqual(release.pod.spec.terminationGracePeriodSeconds * 1000, stopMillis + 5000)

    const { ports } = release.pod.spec.containers[0]
    const routes = release.all("Service").filter(({ spec }) => selects(spec.selector, labels)).flatMap(({ spec }) =>
      spec.ports.map(({ port, targetPort }) => [port, ports.find(({ name }) => name === targetPort)?.containerPort])
    )
    assert.deepStrictEqual(routes, [[80, 1884], [18_083, settings.http.port], [4370, 4370]])
    const { matchLabels } = release.get("ServiceMonitor", "true-emqttd").spec.selector
    const scraped = release.all("Service").filter(({ metadata }) => selects(matchLabels, metadata.labels))
    assert.deepStrictEqual(scraped.map(({ metadata }) => metadata.name), ["true-emqttd-http"])
    assert.lengthOf(release.all("PodDisruptionBudget"), 1)
    const notSecret = release.objects.filter(({ kind }) => kind !== "Secret")
    assert.notInclude(JSON.stringify(notSecret), "p%40ss")
  })

  it("passes the texts of users on unchanged", () => {
    const texts = [
      "{{ .Release.Name }} <no value>\n",
      "$(EMQTTD_CONFIG) $$ $",
      "a\n---\nkind: Secret\n\n# b: c  \n",
      "  \"'\\u0041\t\r\n\n",
      "ü 😀 \u2028 \u001b",
      "x = 1.0",
      "0660",
      "no",
      ""
    ]
    const named = Object.fromEntries(texts.map((text, index) => [`t${index}`, text]))
    const release = new Release(server, "texts")
    release.install({
      files: named,
      env: named,
      podAnnotations: named,
      service: { annotations: named },
      settings: { plugin_settings: { mine: named } }
    })
    assert.deepInclude(release.get("ConfigMap", "demo-emqttd").data, named)
    assert.deepInclude(environmentOf(release, { name: "", address: "" }), named)
    assert.deepInclude(release.pod.metadata.annotations, named)
    assert.deepInclude(release.get("Service", "demo-emqttd").metadata.annotations, named)
    const toml = release.get("ConfigMap", "demo-emqttd").data["emqttd.toml"] ?? ""
    const { tree } = Result.getOrThrow(parseSettings("emqttd.toml", toml))
    assert.deepStrictEqual(JSON.parse(JSON.stringify(tree["plugin_settings"])), { mine: named })
  })
})
