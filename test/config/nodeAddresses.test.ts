// Where a node of a cluster listens, what it advertises and what it is called; and settings that would let strangers in.
import { assert, describe, it } from "@effect/vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import { clusterErrors } from "../../src/config/clusterErrors.ts"
import { clusterAdvertises, clusterListensOn, nodeNameOf } from "../../src/config/nodeAddresses.ts"
import { nodeAddressOf } from "../../src/config/sections/cluster.ts"
import type { ClusterSettings, Settings } from "../../src/config/Settings.ts"

const settings = (cluster: Partial<ClusterSettings>, name = defaultSettings.node.name): Settings => ({
  ...defaultSettings,
  node: { ...defaultSettings.node, name },
  connection: { ...defaultSettings.connection, maxPacketSize: 1024 * 1024 },
  cluster: { ...defaultSettings.cluster, ...cluster }
})

const errors = (cluster: Partial<ClusterSettings>): ReadonlyArray<string> =>
  clusterErrors(settings(cluster)).map(({ paths, message }) => `${paths[0]?.join(".")}: ${message}`)

describe("addresses of nodes", () => {
  it("are read in all forms", () => {
    const read = (text: string) => nodeAddressOf(text)
    assert.deepStrictEqual(read("10.0.0.1"), { host: "10.0.0.1", port: 4370 })
    assert.deepStrictEqual(read("host.example:1"), { host: "host.example", port: 1 })
    assert.deepStrictEqual(read("[fd00::1]:4371"), { host: "fd00::1", port: 4371 })
    assert.deepStrictEqual(read("[::]"), { host: "::", port: 4370 })
    assert.deepStrictEqual(read("unix:/run/a.sock"), { host: "unix:/run/a.sock", port: 0 })
    for (const wrong of ["", "a:b", "a:65536", "a b", "fd00::1", "unix:", "http://a"]) assert.isUndefined(read(wrong))
  })

  it("without a secret a node listens only on loopback addresses, with a secret on all, and it announces its own", () => {
    assert.deepStrictEqual(clusterListensOn(settings({}).cluster), { host: "127.0.0.1", port: 4370 })
    const everywhere = settings({ secret: "x" }).cluster
    assert.deepStrictEqual(clusterListensOn(everywhere), { host: "0.0.0.0", port: 4370 })
    assert.notInclude(["0.0.0.0", "::", ""], clusterAdvertises(everywhere, 4370).host)
    assert.deepStrictEqual(
      clusterAdvertises(settings({ advertise: "nat.example:99" }).cluster, 4370),
      { host: "nat.example", port: 99 }
    )
    assert.deepStrictEqual(
      clusterAdvertises(settings({ listen: "127.0.0.1:0" }).cluster, 5_000),
      { host: "127.0.0.1", port: 5_000 }
    )
  })

  it("a cluster node without a name gets one from its address, and other nodes keep theirs", () => {
    assert.strictEqual(nodeNameOf(settings({})), "emqttd@127.0.0.1")
    assert.strictEqual(nodeNameOf(settings({ listen: "127.0.0.1:4371" })), "emqttd@127.0.0.1:4371")
    assert.strictEqual(nodeNameOf(settings({ listen: "127.0.0.1:4371", advertise: "10.0.0.7" })), "emqttd@10.0.0.7")
    assert.strictEqual(nodeNameOf(settings({ listen: "127.0.0.1:4371" }, "mine@here")), "mine@here")
  })

  it("lets the database decide only if the store is in PostgreSQL and keeps its data", () => {
    const withStore = (store: Partial<Settings["store"]>) =>
      clusterErrors({ ...settings({ ownership: "database" }), store: { ...defaultSettings.store, ...store } })
    assert.match(errors({ ownership: "database" }).join(), /^cluster\.ownership: .* needs a store in PostgreSQL/)
    assert.match(withStore({ engine: "postgres", durability: "memory" })[0].message, /needs store\.durability/)
    assert.deepStrictEqual(withStore({ engine: "postgres" }), [])
  })

  it("reports settings that would admit unknown nodes or cannot work", () => {
    assert.deepStrictEqual(errors({ tls: true, secret: "a", secretFile: "b" }), [], "nothing holds without a cluster")
    assert.match(
      errors({ listen: "10.0.0.1:4370" }).join(),
      /^cluster\.listen: other machines can reach 10\.0\.0\.1/
    )
    assert.deepStrictEqual(errors({ listen: "10.0.0.1:4370", secret: "x" }), [])
    assert.deepStrictEqual(errors({ listen: "[::1]:4370" }), [])
    assert.match(
      errors({ peers: ["[::1]", "10.0.0.2:4371"] }).join(),
      /^cluster\.peers: 10\.0\.0\.2 is not a loopback address/
    )
    assert.deepStrictEqual(errors({ peers: ["10.0.0.2:4371"], secret: "x" }), [])
    assert.deepStrictEqual(errors({ peers: ["127.0.0.1:4371", "[::1]", "localhost", "unix:/a"] }), [])
    assert.match(
      errors({ peers: ["a"], secret: "a", secretFile: "b" }).join(),
      /^cluster\.secret_file: cluster\.secret is set too/
    )
    assert.strictEqual(errors({ peers: ["a"], tls: true }).length, 3)
    assert.match(
      errors({ peers: ["a"], maxFrameBytes: 1024 * 1024 }).join(),
      /^cluster\.max_frame: must be at least 256 KiB larger/
    )
  })
})
