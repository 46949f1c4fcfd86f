// For each kind of state: how a user stores values in it, and reads them back. A probe is made before its node starts.
import { mkdirSync } from "node:fs"
import { createServer } from "node:http"
import { join } from "node:path"
import { text } from "node:stream/consumers"
import { assert } from "vitest"
import { eventually } from "../../support/eventually.ts"
import { freePort } from "../../support/freePort.ts"
import { fromToml } from "../../support/fromToml.ts"
import { startInnerBroker } from "../../support/innerBroker.ts"
import { day } from "./StateNode.ts"

const publishAll = async (node, topic, values) => {
  for (const value of values) assert.strictEqual(await node.publish(topic, value), 0)
}

const sleepOn = async (client, filter) => {
  assert.strictEqual(await client.subscribe(filter, 1), 1)
  await client.disconnect()
}

/** Returns the payloads that arrive before a new message. A notice of the broker counts as "gap". */
const drain = async (node, topic, client) => {
  await publishAll(node, topic, ["end"])
  for (const values = [];;) {
    const packet = await client.receive("publish")
    await client.acknowledge(packet)
    if (String(packet.payload) === "end") return values
    values.push(packet.topic.startsWith("$SYS") ? "gap" : String(packet.payload))
  }
}

const durable = (clientId) => ({ clientId, clean: false, properties: { sessionExpiryInterval: 7 * day } })

/** Returns a function that starts another broker in this process, each time on the same data. */
const otherBroker = (node, flags) => async () => {
  const own = { "node.data_dir": join(node.folder, "peer"), "http.enabled": "false" }
  mkdirSync(own["node.data_dir"], { recursive: true })
  const peer = await startInnerBroker(fromToml("", { ...own, ...flags }))
  node.onClose.push(peer.stop)
  return peer
}

export const probes = {
  dead_letters: (node) => ({
    subject: "forgetful",
    write: async (values) => {
      if (node.settings["cluster.listen"] !== undefined) {
        // The first node with PostgreSQL expects others. A new setting makes it raise the version of the cluster alone.
        await node.ctl("config", "set", "dead_letters.retention=8d")
        const hasRisen = async () => (await node.ctl("cluster", "status")).version.number === 3
        await eventually("the new cluster keeps dead letters", hasRisen, { pauseMillis: 250 })
      }
      await sleepOn(await node.connect("forgetful"), "letters")
      await publishAll(node, "letters", values)
      await sleepOn(await node.connect("forgetful", { clean: true }), "letters")
    },
    read: async () => {
      const client = await node.connect("forgetful")
      for (const { id } of (await node.ctl("dead-letters", "list", "--receiver", "forgetful")).dead_letters) {
        await node.ctl("dead-letters", "resend", id)
      }
      return drain(node, "letters", client)
    }
  }),

  sessions: (node) => ({
    subject: "sleeper",
    write: async (values) => {
      await sleepOn(await node.connect("sleeper"), "sessions")
      // This will must never arrive.
      const will = { topic: "sessions", payload: "will", qos: 1, properties: { willDelayInterval: day } }
      await (await node.connect("gone", { will })).disconnect({ reasonCode: 4 })
      await publishAll(node, "sessions", values)
    },
    read: async () => {
      const client = await node.connect("sleeper")
      assert.isTrue(client.connack.sessionPresent)
      return drain(node, "sessions", client)
    }
  }),

  retained: (node) => ({
    write: async (values) => {
      for (const [index, value] of values.entries()) {
        assert.strictEqual(await node.publish(`retained/${index}`, value, true), 0)
      }
    },
    read: async () => {
      const client = await node.connect()
      await client.subscribe("retained/#", 1)
      return (await drain(node, "retained/end", client)).sort()
    }
  }),

  devices: (node) => ({
    subject: "device-1",
    write: async (values) => {
      for (const [index, value] of values.entries()) {
        const client = await (await node.open()).connect({ clientId: `device-${index}` })
        await client.publish(value, "x", { qos: 1 })
        await client.disconnect()
        // A label writes the device at once.
        await node.ctl("devices", "set", `device-${index}`, "--tags", "probe")
      }
    },
    read: async () => (await node.ctl("devices", "list", "--tag", "probe")).devices.map((one) => one.last_topic)
  }),

  watches: (node) => {
    node.settings["watches.sensors"] = { topics: ["watched/+"], no_message_for: "1h" }
    return {
      write: async (values) => {
        for (const value of [...values, "spare"]) await publishAll(node, `watched/${value}`, ["x"])
        // This writes all topics at once.
        await node.ctl("watches", "forget", "watched/spare")
      },
      read: async () => (await node.ctl("watches", "topics")).topics.map(({ topic }) => topic.split("/")[1])
    }
  },

  group_queues: (node) => ({
    subject: "$share/workers/jobs",
    write: async (values) => {
      await sleepOn(await node.connect("worker"), "$share/workers/jobs")
      await publishAll(node, "jobs", values)
    },
    read: async () => drain(node, "jobs", await node.connect("worker"))
  }),

  bridge_queues: async (node) => {
    const port = await freePort()
    node.settings["bridges.cloud"] = { addresses: [`mqtt://127.0.0.1:${port}`], topics: [{ filter: "bridged" }] }
    return {
      write: async (values) => {
        await node.ctl("bridges", "stop", "cloud")
        await publishAll(node, "bridged", values)
      },
      read: async () => {
        const remote = await otherBroker(node, { "listeners.tcp.port": `${port}`, "store.durability": "memory" })()
        const client = await remote.connect(5)
        await client.subscribe("bridged", 1)
        await node.ctl("bridges", "start", "cloud")
        return drain(node, "bridged", client)
      }
    }
  },

  rule_queues: async (node) => {
    let received
    const sink = createServer(async (request, response) => {
      const body = await text(request).catch(() => "")
      if (body !== "") received?.push(JSON.parse(body).payload)
      response.writeHead(received === undefined ? 503 : 200).end()
    })
    await new Promise((resolve) => sink.listen(0, "127.0.0.1", resolve))
    node.onClose.push(() => void sink.close())
    const url = `http://127.0.0.1:${sink.address().port}/`
    node.settings["sinks.web"] = { type: "http", url, pool_size: 1, retry_min: "200ms", retry_max: "200ms" }
    node.settings["message_rules.copy"] = { sql: `SELECT payload FROM "ruled"`, sink: "web" }
    return {
      write: (values) => publishAll(node, "ruled", values),
      read: async () => {
        received = []
        // After a hand-over the rule has two queues, and only the results of one client keep their order.
        const stored = async () => (await node.ctl("message-rules", "list")).rules[0].stored
        await eventually("the queues are empty", async () => await stored() === 0)
        await publishAll(node, "ruled", ["end"])
        await eventually("the sink has the last result", () => received.includes("end"))
        return received.slice(0, -1)
      }
    }
  },

  outboxes: async (node) => {
    const [own, other] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`]
    Object.assign(node.settings, { "node.name": "own@test", "cluster.listen": own, "cluster.max_backoff": "200ms" })
    // The peer has its store in SQLite.
    if (node.database !== undefined) node.settings["cluster.ownership"] = "gossip"
    const startPeer = otherBroker(node, {
      "node.name": "other@test",
      "cluster.listen": other,
      "cluster.peers": own,
      // A store that a hand-over has failed to empty remembers the receiver, which the test never starts again.
      "cluster.wait_after_crash": false
    })
    return {
      write: async (values) => {
        const peer = await startPeer()
        await eventually("the link is up", () => peer.broker.clusteredNode.links.peers.has("own@test"))
        await sleepOn(await peer.connect(5, durable("far")), "forwarded")
        await peer.end()
        await Promise.all(values.map((value) => publishAll(node, "forwarded", [value])))
      },
      read: async () => {
        node.setClock(0)
        const peer = await startPeer()
        await eventually("the link is up", () => peer.broker.clusteredNode.links.peers.has("own@test"))
        return (await drain(node, "forwarded", await peer.connect(5, durable("far")))).sort()
      }
    }
  },

  streams: (node) => {
    node.settings["streams.home"] = { filters: ["home/#"] }
    return {
      write: (values) => publishAll(node, "home/door", values),
      read: async () => {
        const client = await node.connect()
        assert.strictEqual(await client.subscribe("$s/earliest/home/#", 1), 1)
        return drain(node, "home/door", client)
      }
    }
  },

  delayed: (node) => ({
    write: (values) => publishAll(node, `$delayed/${day}/valve`, values),
    read: async () => {
      const { delayed } = await node.ctl("delayed", "list")
      return (await Promise.all(delayed.map(async ({ id }) => (await node.ctl("delayed", "show", id)).payload))).sort()
    }
  }),

  // Each value has a revision of its own.
  settings: (node) => ({
    write: async (values) => {
      for (const value of values) await node.ctl("config", "set", `streams.spare.filters=${value}`)
    },
    read: async (written) => {
      assert.include(await node.run("ctl", "streams", "list", "--json"), written.at(-1))
      const history = await node.run("ctl", "config", "history", "--json")
      return written.filter((value) => history.includes(value))
    }
  }),

  access: (node) => {
    node.settings["authorization.sources"] = ["built_in"]
    node.settings["authorization.no_match"] = "allow"
    return {
      write: async (values) => {
        for (const value of values) await node.ctl("acl", "add", "deny", "pubsub", value)
      },
      read: async (written) => {
        const codes = await Promise.all(written.map((value) => node.publish(value)))
        return written.filter((_, index) => codes[index] === 0x87)
      }
    }
  }
}
