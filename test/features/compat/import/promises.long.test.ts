// Random settings in every format, with and without errors. The result never grants more than its source, and the
// broker can start with it. Without an error it also grants no less. SEED=7 repeats one run.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { once } from "node:events"
import { createServer } from "node:net"
import { basename } from "node:path"
import type { Settings } from "../../../../src/config/Settings.ts"
import { accessErrors, certificateErrors } from "../../../../src/manage/config/stored/fileErrors.ts"
import { admitsBy } from "../../../../src/base/platform/network.ts"
import { randomOf } from "../../../broker/router/recorder.ts"
import { freePort } from "../../../support/freePort.ts"
import { hasManySeeds } from "../../../support/manySeeds.ts"
import { importFiles, ImportFolder } from "./converted.ts"

type Random = (n: number) => number
type Pair = readonly [key: string, value: string]

const sourceOf = (random: Random, ports: ReadonlyArray<number>, isSound: boolean) => {
  const pick = <A>(sound: ReadonlyArray<A>, ...invalid: ReadonlyArray<A>) => {
    const all = isSound || invalid.length === 0 || random(4) > 0 ? sound : invalid
    return all[random(all.length)] as A
  }
  const coin = () => random(2) === 0
  return {
    listeners: ports.map((port, index) => ({
      // The limit of connections tells which listener of the result this is.
      id: index + 1,
      port: pick([port], ...ports, 70_000),
      address: pick(["127.0.0.1", "0.0.0.0"], "203.0.113.9"),
      type: pick(["tcp"], "ssl"),
      isOn: random(4) > 0,
      isRestricted: coin(),
      mountpoint: pick(["", "m/"], "#")
    })),
    needsLogin: coin(),
    denies: coin(),
    rules: pick(["", "rules"], "lost", "damaged"),
    inflight: pick(["0", "5", "99999999"], "many")
  }
}
type Source = ReturnType<typeof sourceOf>

const when = (isSo: unknown, ...pairs: ReadonlyArray<Pair>) => isSo ? pairs : []

const emqx5 = (source: Source, folder: string): ReadonlyArray<Pair> => [
  ["mqtt.max_inflight", source.inflight],
  ["listeners.tcp.default.enable", "false"],
  ["listeners.ws.default", "marked_for_deletion"],
  ...source.listeners.flatMap(({ address, id, isRestricted, isOn, mountpoint, port, type }) =>
    Object.entries({
      bind: `"${address}:${port}"`,
      max_connections: id,
      enable: isOn,
      mountpoint: `"${mountpoint}"`,
      access_rules: `["allow 10.0.0.0/8", "${isRestricted ? "deny" : "allow"} all"]`
    })
      .map(([key, value]): Pair => [`listeners.${type}.l${id}.${key}`, String(value)])
  ),
  ["authentication", `[{ backend = http, enable = ${source.needsLogin} }]`],
  ["authorization.no_match", source.denies ? "deny" : "allow"],
  [
    "authorization.sources",
    `[{ type = redis, enable = false }, { type = file, path = "${folder}/${source.rules || "rules"}", enable = ${
      source.rules !== ""
    } }]`
  ]
]

const emqx4 = (source: Source, folder: string): ReadonlyArray<Pair> => [
  ["zone.z.max_inflight", source.inflight],
  ...source.listeners.flatMap(({ address, id, isRestricted, isOn, mountpoint, port, type }) => {
    const key = `listener.${type}.l${id}`
    return when(isOn, [key, `${address}:${port}`], [`${key}.max_connections`, `${id}`], [`${key}.zone`, `z${id}`], [
      `zone.z${id}.mountpoint`,
      `"${mountpoint}"`
    ], ...when(isRestricted, [`${key}.access.1`, "allow 10.0.0.0/8"], [`${key}.access.2`, "deny all"]))
  }),
  ["allow_anonymous", String(!source.needsLogin)],
  ["acl_nomatch", source.denies ? "deny" : "allow"],
  ...when(source.rules, ["acl_file", `${folder}/${source.rules}`])
]

const mosquitto = (source: Source, folder: string): ReadonlyArray<Pair> => [
  ["max_inflight_messages", source.inflight],
  ["allow_anonymous", String(!source.needsLogin)],
  ...when(source.needsLogin, ["password_file", `${folder}/${source.rules.replace("rules", "") || "passwords"}`]),
  ...when(source.rules, ["acl_file", `${folder}/${source.rules}`]),
  ...source.listeners.flatMap(({ address, id, mountpoint, port, type }): ReadonlyArray<Pair> => [
    ["listener", `${port} ${address}`],
    ["max_connections", `${id}`],
    ...when(mountpoint, ["mount_point", mountpoint]),
    ...when(type === "ssl", ["certfile", `${folder}/damaged`], ["keyfile", `${folder}/lost`])
  ])
]

/** Leaves out what Mosquitto cannot say, and mount points beside access rules, which close a listener. */
const forMosquitto = (source: Source): Source => ({
  ...source,
  denies: false,
  listeners: source.listeners.map((one) => ({
    ...one,
    isOn: true,
    isRestricted: false,
    mountpoint: source.rules ? "" : one.mountpoint
  }))
})

const dotted = (pair: Pair) => pair.join(" = ")
const mixed = (pair: Pair, random: Random) =>
  random(2) ? dotted(pair) : dotted(pair).replace(/^(\w+)\.(.*)/, "$1 {\n$2\n}")
const variable = ([key, value]: Pair) => `EMQX_${key.toUpperCase().replaceAll(".", "__")}=${value}`
const service = "services:\n  mq:\n    image: emqx:5.8\n    network_mode: host\n    environment:"

const formats = [
  { file: "5/emqx.conf", head: "node.cookie = x", pairsOf: emqx5, write: mixed },
  { file: "5.env", head: "", pairsOf: emqx5, write: variable },
  { file: "compose.yaml", head: service, pairsOf: emqx5, write: (pair: Pair) => `      - '${variable(pair)}'` },
  { file: "4/emqx.conf", head: "", pairsOf: emqx4, write: dotted },
  { file: "mosquitto.conf", head: "", pairsOf: mosquitto, write: (pair: Pair) => pair.join(" ") }
]

/** Doubles a letter in the last word of the key, or spoils the value. Any text is a valid mount point or zone. */
const mistyped = ([key, value]: Pair, random: Random): Pair =>
  /default$|l\d$|max_connections/.test(key)
    ? [key, value]
    : random(2) || /mount|zone/.test(key)
    ? [key.replace(/([a-z])([a-z]{2}[.\d]*)$/, "$1$1$2"), value]
    : [key, "perhaps"]

const assertNoWider = (
  source: Source,
  { access, authentication, authorization, http, listeners }: Settings,
  isSound: boolean
) => {
  const open = listeners.filter(({ enabled }) => enabled)
  for (const listener of open) {
    const given = source.listeners[listener.maxConnections - 1]
    if (!given?.isOn) return assert.fail(`${listener.name} is open`)
    const { address, isRestricted, mountpoint, port, type } = given
    assert.deepInclude(listener, { address, port, mountpoint, type: type === "ssl" ? "tls" : "tcp" })
    assert.strictEqual(admitsBy(listener)("192.0.2.1"), !isRestricted)
  }
  if (isSound) assert.lengthOf(open, source.listeners.filter(({ isOn }) => isOn).length)
  if (authentication.links.includes("password_file")) {
    assert.include(["", ...open.map(({ name }) => name)], http.usersOf)
  }
  if (open.length === 0) return
  if (isSound || source.needsLogin) assert.strictEqual(access.anonymous, source.needsLogin ? "nowhere" : "anywhere")
  if (isSound || source.denies) assert.strictEqual(authorization.noMatch, source.denies ? "deny" : "allow")
  const files = authorization.sources.map(({ path }) => basename(path))
  const deniesAll = files.length === 0 && authorization.noMatch === "deny"
  if (isSound || !deniesAll) assert.deepStrictEqual(files, source.rules ? [source.rules] : [])
}

const assertStarts = async (settings: Settings) => {
  assert.deepStrictEqual(await Effect.runPromise(Effect.all([accessErrors(settings), certificateErrors(settings)])), [
    [],
    []
  ])
  const servers = settings.listeners.filter(({ enabled }) => enabled).map(({ address, port }) =>
    createServer().listen(port, address)
  )
  const bound = await Promise.allSettled(servers.map((server) => once(server, "listening")))
  await Promise.all(servers.map((server) => new Promise((done) => server.close(done))))
  assert.deepStrictEqual(bound.filter(({ status }) => status === "rejected"), [])
}

const only = process.env["SEED"]
const seeds = only ? [Number(only)] : Array.from({ length: hasManySeeds ? 150 : 20 }, (_, index) => index + 1)

it.each(formats)("$file grants no more than its source, and can start", async ({ file, head, pairsOf, write }) => {
  const ports = [await freePort(), await freePort()]
  const folder = new ImportFolder()
  folder.write("passwords", "")
  folder.write("rules", pairsOf === mosquitto ? "pattern deny a" : `{deny, all, pubsub, ["a"]}.`)
  folder.write("damaged", "{nonsense")
  let run = ""
  try {
    for (const seed of seeds) {
      const [random, isSound] = [randomOf(seed), seed % 5 === 0]
      const made = sourceOf(random, ports, isSound)
      const source = pairsOf === mosquitto ? forMosquitto(made) : made
      const pairs = pairsOf(source, folder.path).map((pair) =>
        isSound || random(10) > 0 ? pair : mistyped(pair, random)
      )
      const text = [head, ...pairs.map((pair) => write(pair, random))].join("\n")
      run = `SEED=${seed}\n${text}`
      const { settings } = await importFiles({ [file]: text }, folder)
      assertNoWider(source, settings, isSound)
      await assertStarts(settings)
    }
  } catch (cause) {
    throw new Error(run, { cause })
  } finally {
    await folder.remove()
  }
})
