// Which nodes become members in a shared database, for each state in which they can find it.
import { assert, it } from "@effect/vitest"
import { defaultSettings } from "../../src/app/settings/catalog.ts"
import type { Settings } from "../../src/config/Settings.ts"
import { settingsOfWorker } from "../../src/config/workerSettings.ts"
import { chooseOwnership, type Survey } from "../../src/store/shared/chooseOwnership.ts"

const single = (schema = "emqttd", cluster: Partial<Settings["cluster"]> = {}): Settings => ({
  ...defaultSettings,
  node: { ...defaultSettings.node, name: "a@x" },
  cluster: { ...defaultSettings.cluster, ...cluster },
  store: { ...defaultSettings.store, engine: "postgres", url: `postgres://h/d?schema=${schema}` }
})
const peer = (schema?: string, ownership: Settings["cluster"]["ownership"] = "auto") =>
  single(schema, { peers: ["127.0.0.1:4371"], ownership })
const worker = (number: number, node = single()) =>
  settingsOfWorker({ ...node, node: { ...node.node, workers: 2 } }, number)

/** Each is "name=schema". */
const listed = (...all: ReadonlyArray<string>) =>
  all.map((one) => ({ name: one.split("=")[0], schema: one.split("=")[1] }))
const members = (...all: ReadonlyArray<string>) => ({ members: listed(...all) })
const gossiped = (name: string, ...peers: ReadonlyArray<string>) => ({ unlisted: { name, peers: listed(...peers) } })
const ofSingleNode = { unlisted: { name: undefined, peers: [] } }
const obstacle = { obstacle: "no privilege" }

const cases: ReadonlyArray<readonly [string, Settings, Partial<Survey>, string]> = [
  ["the first node of a cluster", peer(), {}, "Member"],
  ["a further node", peer(), members("b@x=derived"), "Member"],
  ["a further node with its own schema", peer("a"), members("b@x=b"), "Member"],
  ["a single node that gets a peer", peer(), ofSingleNode, "Member"],
  ["a member beside the store of a single node", peer(), { ...members("a@x=derived"), ...ofSingleNode }, "Member"],
  ["a member that has lost its ?schema=", peer(), members("a@x=a"), "Member"],
  ["the first node of a cluster with gossip", peer("a"), gossiped("a@x", "b@x=b"), "Member"],
  ["its second node", peer("a"), { ...gossiped("a@x", "b@x=b"), ...members("b@x=b") }, "Member"],
  ["a node of another cluster", peer("a"), { ...gossiped("a@x", "b@x=b"), ...members("c@x=c") }, "Apart"],
  ["one with the same names", peer("a"), { ...gossiped("a@x", "b@x=b"), ...members("a@x=c", "b@x=d") }, "Apart"],
  ["a second worker with gossip", worker(2, peer("a")), { ...gossiped("a-2@x"), ...members("a-1@x=a") }, "Member"],
  ["a node with gossip and without the privilege", peer(), { ...gossiped("a@x"), ...obstacle }, "Apart"],
  ["a node whose schema an administrator has made", peer("a"), obstacle, "Apart"],
  ["a node that asks for gossip", peer("a", "gossip"), members("a@x=a"), "Apart"],
  ["one that would leave its store behind", peer("emqttd", "gossip"), members("a@x=derived"), "Refused"],
  ["the first worker", worker(1), {}, "Member"],
  ["the second worker", worker(2), members("a-1@x=derived"), "Member"],
  ["a worker with ?schema=", worker(2, single("own")), {}, "Apart"],
  ["one beside a node of the same name", worker(1, single("own")), members("a-1@x=derived"), "Apart"],
  ["a worker without peers beside a cluster", worker(1), members("b@x=derived"), "Apart"],
  ["a single node", single(), {}, "Apart"],
  ["a single node that had workers", single(), members("a-1@x=emqttd", "a-2@x=derived"), "Member"],
  ["a single node with ?schema= beside it", single("own"), members("a-1@x=emqttd", "a@x=derived"), "Apart"],
  ["a single node with its store beside a cluster", single(), { ...members("a@x=derived"), ...ofSingleNode }, "Apart"],
  ["a member that has lost its peers", single(), members("a@x=derived", "b@x=other"), "Refused"],
  ["a single node at the store of a member", single(), members("b@x=emqttd"), "Refused"]
]

it.each(cases)("%s", (_, settings, found, expected) => {
  const survey = { members: [], unlisted: undefined, obstacle: undefined, ...found }
  assert.strictEqual(chooseOwnership(settings, survey)._tag, expected)
})
