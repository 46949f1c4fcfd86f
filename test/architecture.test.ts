// Holds the sources to the order of docs/internals/architecture.md and to the rules that a compiler cannot see.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { authenticatorModules } from "../src/access/authenticators/authenticatorModules.ts"
import { texts } from "../src/dashboard/texts.ts"
import { sinkModules } from "../src/features/messageRules/openSink.ts"
import { features } from "../src/app/features.ts"
import { coreFieldsSetByFeatures } from "./support/coreFieldsSetByFeatures.ts"

/** Each folder imports only itself and those before it. */
const topFolders = [
  "base",
  "mqtt",
  "config",
  "metrics",
  "store",
  "access",
  "broker",
  "cluster",
  "manage",
  "dashboard",
  "features",
  "app",
  "cli",
  "library",
  "main.ts"
]

const root = path.resolve(import.meta.dirname, "../src")
const files = fs.readdirSync(root, { recursive: true, encoding: "utf8" })
  .map((file) => file.split(path.sep).join("/"))
  .filter((file) => /\.tsx?$/.test(file))
  .sort()
const textOf = (file: string): string => fs.readFileSync(path.join(root, file), "utf8")
const floorOf = (file: string): number => topFolders.indexOf(file.split("/")[0] ?? "")
const featureOf = (file: string): string | undefined => /^features\/(\w+)\//.exec(file)?.[1]
/** Three top folders only group others. */
const folderOf = (file: string): string => /^(?:(?:base|broker|features)\/)?[^/]+/.exec(file)?.[0] ?? ""
const isPage = (file: string): boolean => /^(?:features\/\w+\/)?dashboard\//.test(file)
const isSubcommand = (file: string): boolean => /\/ctl(?:\/|(?:[A-Z]\w*)?\.ts$)/.test(file) && !file.endsWith("Part.ts")

/** The code without comments and without the contents of strings and templates, so that words in them count for nothing. */
const codeOf = (text: string): string =>
  text.replace(
    /\/\*[\s\S]*?\*\/|\/\/[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\.|[^`\\])*`/g,
    (found) => found.replace(/[^\n]/g, " ")
  )

/** Relative imports, also `export … from`, `import type`, `declare module`, bare and dynamic ones. */
/** Names with `${` stand in the text of a file that the program writes, and not in an import. */
const importsOf = (file: string, text: string = textOf(file)): ReadonlyArray<string> =>
  [...text.matchAll(/(?:\bfrom\s*|\bimport\s*\(?\s*|\bdeclare module )["'](\.(?:(?!\$\{)[^"'])+)["']/g)]
    .map((match) => path.posix.join(path.posix.dirname(file), match[1] ?? ""))

/** The files and packages that are loaded with this file. Types and dynamic imports load nothing. */
const loadedWith = (file: string, found = new Set<string>()): ReadonlySet<string> => {
  if (found.has(file)) return found
  found.add(file)
  if (!files.includes(file)) return found
  for (const [, name = ""] of textOf(file).matchAll(/^(?:import|export) (?!type )(?:[\w\s{},*]+ from )?"([^"]+)"/gm)) {
    loadedWith(name.startsWith(".") ? path.posix.join(path.posix.dirname(file), name) : name, found)
  }
  return found
}

const linesWith = (pattern: RegExp, among: (file: string) => boolean): ReadonlyArray<string> =>
  files.filter(among).flatMap((file) =>
    codeOf(textOf(file)).split("\n").flatMap((line, index) =>
      pattern.test(line) ? [`src/${file}:${index + 1}: ${line.trim()}`] : []
    )
  )

const unboundedJson = /\bJSON\.parse\b|\.json\(\)|\b(?:fromJsonString|UnknownFromJsonString|schemaBodyJson)\b/

/** These read only JSON that this program has written, or its operator. All others use platform/json/readJson.ts. */
const readsOwnJson = [
  "base/platform/json/",
  // Records of the store, and its export.
  "access/accounts/",
  "access/bans/Ban.ts",
  "access/keys/ApiKey.ts",
  "access/rules/RuleDatabase.ts",
  "access/users/User.ts",
  "features/receipts/archive/Archive.ts",
  "features/receipts/StoredReceipts.ts",
  "features/sso/PersonLogins.ts",
  "store/RecordKind.ts",
  "store/Loss.ts",
  "store/Rewind.ts",
  "store/replication/ReplicaFiles.ts",
  "store/postgres/MemberStores.ts",
  "store/postgres/ProgressFile.ts",
  "store/postgres/rewinds.ts",
  "store/postgres/cluster/PgSharedDatabase.ts",
  "features/messageRules/Envelope.ts",
  "broker/publish/storedSubject.ts",
  "store/migration/format3/rows.ts",
  "store/transfer/lines.ts",
  "store/workers/storedMember.ts",
  // Retained messages that the broker itself has published.
  "features/homeAssistant/",
  // Responses of the management API.
  "manage/server/OtherNodes.ts",
  "manage/server/jointResponse.ts",
  "manage/support/diagnostics.ts",
  "manage/ctl/remoteNode.ts",
  "features/trace/ctl.ts",
  "features/compat/emqxApi/askApi.ts",
  "features/compat/emqxApi/emqxPart.ts",
  // Between nodes that know the secret of the cluster.
  "cluster/requests/RequestKind.ts",
  "cluster/streams/",
  // Invitations: own files, the local socket, and short frames of a node that has proved its token.
  "cluster/invitations/",
  "config/KeptMembership.ts",
  "config/StoreMove.ts",
  "manage/cluster/inviteMessages.ts",
  // Settings.
  "features/bridges/settings/bridgePresets.ts",
  "config/listSettings.ts",
  "broker/session/bridges/MadeBridge.ts",
  // Between the broker and the threads of plugins.
  "features/plugins/PluginRunner.ts",
  "features/plugins/batch.ts"
]

/** The first circle found, as a trail of files, or nothing. */
const circleIn = (graph: ReadonlyMap<string, ReadonlyArray<string>>): ReadonlyArray<string> | undefined => {
  const done = new Set<string>()
  const visit = (file: string, trail: ReadonlyArray<string>): ReadonlyArray<string> | undefined => {
    if (trail.includes(file)) return [...trail.slice(trail.indexOf(file)), file]
    if (done.has(file)) return undefined
    for (const next of graph.get(file) ?? []) {
      const circle = visit(next, [...trail, file])
      if (circle !== undefined) return circle
    }
    done.add(file)
    return undefined
  }
  for (const file of graph.keys()) {
    const circle = visit(file, [])
    if (circle !== undefined) return circle
  }
  return undefined
}

type Import = readonly [from: string, to: string]

const allImports: ReadonlyArray<Import> = files.flatMap((file) => importsOf(file).map((to) => [file, to] as const))
const importsWhere = (isWrong: (from: string, to: string) => boolean): ReadonlyArray<string> =>
  allImports.filter(([from, to]) => isWrong(from, to)).map((one) => one.join(" -> "))
const loaded = (start: string, pattern: RegExp) => {
  assert.include(files, start)
  return [...loadedWith(start)].filter((file) => pattern.test(file))
}

const circleOfFolders = (imports: ReadonlyArray<Import>): string | undefined => {
  const graph = new Map<string, Array<string>>()
  for (const [from, to] of imports.map((both) => both.map(folderOf))) {
    if (from !== to && !graph.get(from)?.includes(to)) graph.set(from, [...graph.get(from) ?? [], to])
  }
  return circleIn(graph)?.join(" -> ")
}

describe("the building", () => {
  it("every folder has a floor", () => {
    assert.deepStrictEqual(files.filter((file) => floorOf(file) < 0), [])
  })

  it("imports never go up", () => {
    assert.deepStrictEqual(importsWhere((from, to) => floorOf(to) > floorOf(from)), [])
  })

  it("every relative import names a file that is there, and none leaves src except for package.json and generated files", () => {
    const outside = [
      "../package.json",
      "../packaging/generated/BrokerSettings.ts",
      "../packaging/generated/pluginTypes.ts"
    ]
    const astray = files.flatMap((file) =>
      importsOf(file)
        .filter((to) => !fs.existsSync(path.join(root, to)) || (to.startsWith("..") && !outside.includes(to)))
        .map((to) => `${file} -> ${to}`)
    )
    assert.deepStrictEqual(astray, [])
  })

  it("no folders import each other in a circle, not even types or lazily", () => {
    assert.isUndefined(circleOfFolders(allImports))
  })

  it("no import goes in a circle", () => {
    const graph = new Map(files.map((file) => [file, importsOf(file).filter((to) => files.includes(to))]))
    assert.strictEqual(circleIn(graph)?.join(" -> "), undefined)
  })

  it("a file with more than 600 lines gets a warning", () => {
    for (const file of files) {
      const lines = textOf(file).split("\n").length - 1
      if (lines > 600) console.warn(`warning: src/${file} has ${lines} lines. Does it still have one job?`)
    }
  })

  it("only platform/ names Bun or Deno", () => {
    const runtime = /\b(?:Bun|Deno)\s*(?:\.|\?\.|\[)|\btypeof\s+(?:Bun|Deno)\b|\bglobalThis\.(?:Bun|Deno)\b/
    assert.deepStrictEqual(linesWith(runtime, (file) => !file.startsWith("base/platform/")), [])
    const modules = files.filter((file) =>
      !file.startsWith("base/platform/") && /(?:from|import)\s*\(?\s*["']bun(?::[a-z]+)?["']/.test(textOf(file))
    )
    assert.deepStrictEqual(modules, [])
  })

  it("only config/ reads the environment, except six variables about the process", () => {
    const environment = /\bprocess\s*(?:\?\.|\.)\s*env\b/
    assert.deepStrictEqual(
      linesWith(environment, (file) => !file.startsWith("config/")).map((line) => line.split(":")[0]),
      Array(6).fill("src/base/platform/processInfo.ts")
    )
  })

  it("mqtt/ and std/ are pure: no Effect, no sockets, no files, no clock", () => {
    const pure = files.filter((file) => /^(?:mqtt|base\/std)\//.test(file))
    const impure = pure.filter((file) =>
      /(?:from|import)\s*\(?\s*["'](?:effect|@effect\/|node:(?!buffer["']))/.test(textOf(file))
    )
    assert.deepStrictEqual(impure, [])
    assert.deepStrictEqual(
      linesWith(/\bDate\.now\(|\bsetTimeout\(|\bsetImmediate\(/, (file) => pure.includes(file)),
      []
    )
  })

  it("dashboard/ runs in the browser: it takes only types and a few pure files from the broker, and gives it nothing", () => {
    const crossing = files.flatMap((file) =>
      importsOf(file, textOf(file).replace(/^(?:import|export) type [^"]+"[^"]+"/gm, "")).filter((to) =>
        isPage(to) !== isPage(file)
      )
    )
    const shared =
      /^(?:base\/std\/(?:backoff|BoundedMap|collections|errors|InputError|progress|replaceUtcTimes|text)\.ts|mqtt\/(?:ReasonCode\.ts|Topic\.ts|scanUtf8\.ts|sparkplug\/)|features\/(?:certificates\/requiringSettings|deadLetters\/(?:exportedLines|search\/sumOfPages|stayCauses|texts)|devices\/onboarding\/(?:columns|importFiles)|devices\/(?:settings\/presetTopics|traffic\/retention|watches\/texts|state\/(?:causes|concernsDevice|maxUnfolded))|receipts\/texts|tenants\/quotaUnits)\.ts|manage\/(?:cluster\/replicaText|node\/backupText|preview\/Preview|queues\/deleteInParts|removal\/items|topicTree\/chartedNumber|streams\/fieldTable)\.ts|base\/platform\/(?:addresses|plainLetters|spreadsheetText)\.ts|access\/rules\/claimPairs\.ts|config\/(?:listenerTypes|tenantNames)\.ts|broker\/listener\/certificates\/newSerial\.ts)/
    assert.isNotEmpty(crossing)
    assert.deepStrictEqual(crossing.flatMap((file) => [...loadedWith(file)]).filter((file) => !shared.test(file)), [])
  })

  it("each part of the dashboard to which others link adds itself, and no name stands twice", () => {
    const added = files.filter(isPage).flatMap((file) => textOf(file).match(/(?<=^addPart\(\s*")\w+/gm) ?? [])
    assert.includeMembers(added, Object.keys(texts.parts))
    assert.deepStrictEqual(added, [...new Set(added)])
  })

  it("no name that explains nothing", () => {
    const nameless = /^(?:utils?|helpers?|commons?|managers?|misc)$/i
    const named = files.filter((file) =>
      file.replace(/\.tsx?$/, "").split("/").some((part) =>
        part.split(/[-_.]|(?<=[a-z])(?=[A-Z])/).some((word) => nameless.test(word))
      )
    )
    assert.deepStrictEqual(named, [])
  })

  it("JSON from outside goes through the bounded reader", () => {
    assert.deepStrictEqual(
      linesWith(unboundedJson, (file) => !isPage(file) && !readsOwnJson.some((own) => file.startsWith(own))),
      []
    )
    const unused = readsOwnJson.filter((own) => linesWith(unboundedJson, (file) => file.startsWith(own)).length === 0)
    assert.deepStrictEqual(unused, [])
  })

  it("no escape from the type checker", () => {
    assert.deepStrictEqual(linesWith(/\bas any\b|:\s*any\b|<any>|\bas unknown as\b/, () => true), [])
    const ignored = files.filter((file) => /@ts-(?:ignore|expect-error|nocheck)/.test(textOf(file)))
    assert.deepStrictEqual(ignored, [])
  })
})

describe("features", () => {
  const names = features.map(({ name }) => name)
  const between = allImports.filter(([from, to]) =>
    featureOf(from) && featureOf(to) && featureOf(from) !== featureOf(to)
  )

  it("the list has each folder", () => {
    assert.sameMembers(names, [...new Set(files.flatMap((file) => featureOf(file) ?? []))])
  })

  it("a feature imports another only through an index.ts", () => {
    assert.isNotEmpty(between)
    assert.deepStrictEqual(between.filter(([, to]) => !to.endsWith("/index.ts")), [])
  })

  it("a feature declares the features that it imports", () => {
    for (const { name, uses = [] } of features) {
      const imported = new Set(between.filter(([from]) => featureOf(from) === name).map(([, to]) => featureOf(to)))
      assert.sameMembers([...uses], [...imported], name)
    }
  })

  it("only the list imports the features that a build can leave out", () => {
    const optional = ["backups", "devices", "homeAssistant", "kafka", "receipts", "sso", "telemetry"]
    assert.deepStrictEqual(
      importsWhere((from, to) => optional.includes(featureOf(to)) && featureOf(from) !== featureOf(to)),
      optional.map((name) => `app/features.ts -> features/${name}/feature.ts`)
    )
  })

  it("a feature names the parts that it needs, and never gets `services` or all parts", () => {
    const isOfFeature = (file: string) => featureOf(file) !== undefined
    // The importer of EMQX reads the `services` of a Compose file.
    const isChecked = (file: string) => isOfFeature(file) && !file.startsWith("features/compat/import/")
    const bag = /\b(?:services|(?:Connection|Session)Services|(?:Store|Core|Cluster|Node|Feature)Parts|PartsOfPhase)\b/
    assert.deepStrictEqual(linesWith(bag, isChecked), [])
    assert.deepStrictEqual(files.filter((file) => isChecked(file) && textOf(file).includes('"services"')), [])
  })

  it("a feature sets no field of the core: it uses `observe` or `decide`", async () => {
    /** These are no parts of the node, but values that the feature makes, or objects that only it works with. */
    const ofOwnObjects = [
      /mqtt\/(?:Message|Packet)\.ts: /,
      // Their results for a topic or a client, which would cost a look-up for each packet.
      /mqtt\/TopicTable\.ts: (?:declared|hooked|namesSender)$/,
      /metrics\/Observers\.ts: unfollowed$/,
      /metrics\/Alerts\.ts: (?:lastAt|own|startedAt)$/,
      /metrics\/ledger\/TenantTraffic\.ts: peak_connections$/,
      // The sessions and the outlets of its own clients.
      /broker\/session\/bridges\/BridgeSpread\.ts: (?:connections|onTurn)$/,
      /broker\/session\/outgoing\/Outlet\.ts: congested$/,
      /broker\/session\/rules\/RuleSession\.ts: takesBatches$/,
      /manage\/mqttClient\/BrokerClient\.ts: onDelivery$/
    ]
    const set = await coreFieldsSetByFeatures(root, files.filter((file) => featureOf(file) && !isPage(file)))
    assert.deepStrictEqual(set.filter((line) => !ofOwnObjects.some((own) => own.test(line))), [])
    assert.deepStrictEqual(ofOwnObjects.filter((own) => !set.some((line) => own.test(line))), [])
  }, 300_000)

  it("the start loads only declarations of features", () => {
    const declaration = /\/(?:feature|management|alerts|metrics|settings|declaration|\w+Service)\.ts$|\/settings\//
    // Every node replicates all kinds of records.
    const declaresRecords = (file: string) => /(?:satisfies|Kind:) RecordKind</.test(textOf(file))
    const ofStart = new Set(
      ["cli/Emqttd.ts", "cli/start.ts", "app/startNode.ts"].flatMap((file) => loaded(file, /^features\//))
    )
    assert.sameMembers([...ofStart].filter((file) => !declaration.test(file) && !declaresRecords(file)), [
      // The advice of an alert.
      "features/devices/state/causes.ts",
      // Conditions of extensions.
      "features/homeAssistant/announced.ts",
      "features/plugins/ProgramPlugin.ts"
    ])
  })

  it("no function of the start has more than 70 lines", () => {
    const ofStart = files.filter((file) => /^app\/|^cli\/(?:start|runNode)\.ts$|[lL]ayer\.ts$/.test(file))
    // A declaration at the top of a file or of a class ends where the next line has as little indentation.
    const declarations =
      /^(?:export )?(?:const|function)\b.*\n(?:(?:[ )\]}].*)?\n)*|^ {2}\w.*[({]\n(?:(?: {2}[ )\]}].*)?\n)*/gm
    const long = ofStart.flatMap((file) =>
      (textOf(file).match(declarations) ?? []).map((one) => one.trim().split("\n"))
        .filter(({ length }) => length > 70).map((lines) => `${file}: ${lines[0]} (${lines.length})`)
    )
    assert.deepStrictEqual(long, [])
  })
})

describe("management", () => {
  const subcommands = files.filter((file) => file.endsWith("/ctl.ts"))
  const apis = files.filter((file) => file.endsWith("/api.ts") && !isPage(file))

  it("each api.ts has its handlers.ts, and both stand in a list", () => {
    const lists = [
      "manage/resources.ts",
      ...files.filter((file) => /^features\/\w+\/(?:feature|management)\.ts$/.test(file))
    ]
    const wanted = apis.flatMap((file) => [file, file.replace(/api\.ts$/, "handlers.ts")])
    assert.includeMembers(lists.flatMap((file) => importsOf(file)), wanted)
  })

  it("the definition of the API loads no server code", () => {
    const server =
      /^(?:manage\/(?:server|ctl|config\/stored|web)|app|cli|base\/terminal|broker\/(?:listener|connection|session)|cluster|store)\/|\/(?:handlers|ctl\w*)\.ts$/
    const definition = ["manage/Api.ts", ...apis]
    assert.deepStrictEqual(definition.flatMap((file) => loaded(file, server)), [])
  })

  it("the start of the broker loads neither the API nor its handlers", () => {
    const api = /^effect\/http|^manage\/Api\.ts$|\/(?:api|handlers)\.ts$/
    assert.deepStrictEqual(loaded("app/startNode.ts", api), [])
    assert.isNotEmpty(loaded("manage/web/site.ts", api))
  })

  it("neither the start nor the dashboard loads the code that verifies tokens", () => {
    const ofTokens = /^(?:jose|openid-client)$|^access\/tokens\/(?:Token|KeySet|RemoteKeys)/
    assert.deepStrictEqual(["app/startNode.ts", "manage/web/site.ts"].flatMap((file) => loaded(file, ofTokens)), [])
    assert.isNotEmpty(loaded("features/sso/SsoClient.ts", ofTokens))
  })

  it("only a Kafka sink or source loads the Kafka client, and one file imports its library", () => {
    const ofKafka = /^@platformatic\/|^features\/kafka\/client\//
    const starts = ["cli/Emqttd.ts", "app/startNode.ts", "manage/web/site.ts", ...subcommands]
    assert.deepStrictEqual(starts.flatMap((file) => loaded(file, ofKafka)), [])
    assert.include(loaded("features/kafka/client/KafkaClient.ts", ofKafka), "@platformatic/kafka")
    assert.deepStrictEqual(linesWith(/"@platformatic\//, (file) => file !== "features/kafka/client/wire.ts"), [])
  })

  it("the broker loads no subcommand of ctl, and these load neither the API nor its client", () => {
    const api = /^effect\/http|\/(?:Api|api|handlers)\.ts$|^manage\/ctl\/(?:NodeClient|askWorkers|remoteNode)/
    assert.deepStrictEqual(loaded("cli/Emqttd.ts", api), [])
    assert.deepStrictEqual(loaded("cli/Emqttd.ts", /\/ctl\.ts$/), [])
    assert.deepStrictEqual(subcommands.flatMap((file) => loaded(file, api)), [])
    assert.include(subcommands, "features/plugins/ctl.ts")
  })

  it("ctl loads neither the handlers nor the broker", () => {
    const starts = files.filter((file) => isSubcommand(file))
    assert.deepStrictEqual(
      starts.flatMap((file) => loaded(file, /^app\/(?:Broker|start)|^manage\/config\/stored\/|\/handlers\.ts$/)),
      []
    )
  })

  it("only endpoint.ts makes groups of endpoints, so each endpoint says how it combines", () => {
    assert.deepStrictEqual(linesWith(/\bHttpApiGroup\.make\b/, (file) => file !== "manage/endpoint.ts"), [])
  })
})

describe("sinks and authenticators", () => {
  const foldersOf = (parent: string, modules: object, declarationOf: (name: string) => string) =>
    Object.keys(modules).map((type) => {
      const name = type.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase())
      return { type, folder: `${parent}/${name}/`, declaration: declarationOf(name) }
    })
  const all = [
    ...foldersOf(
      "features/messageRules/sinks",
      sinkModules,
      (name) => `features/messageRules/sinks/${name}/declaration.ts`
    ),
    { type: "kafka", folder: "features/kafka/sink/", declaration: "features/kafka/sink/declaration.ts" },
    ...foldersOf("access/authenticators", authenticatorModules, (name) => `config/sections/authenticators/${name}.ts`)
  ]
  const isOf = (file: string, { declaration, folder }) => file.startsWith(folder) || file === declaration
  const isWithin = (file: string) => all.some((one) => isOf(file, one))

  /** These names are also ordinary words. They count only beside a type or a chain of authenticators. */
  const words = ["certificate", "file", "http", "users"]
  const leakOf = (type: string): RegExp =>
    words.includes(type)
      ? new RegExp(
        String.raw`\b(?:type|link|by)"?\]?\)? [!=]== "${type}"|\b(?:links|authentication|own)\)?\.includes\("${type}"`
      )
      : new RegExp(String.raw`"${type}"|^\s*${type}: `)

  /** Here the same name means something else. */
  const otherMeanings: ReadonlyArray<readonly [where: RegExp, ...types: ReadonlyArray<string>]> = [
    // The lists themselves.
    [/^(?:config\/sections\/authentication|features\/messageRules\/(?:openSink|settings\/sinks)|access\/authenticators\/authenticatorModules)\.ts/],
    // The importers translate the settings of other brokers.
    [/^features\/compat\/import\//],
    // The feature of that name.
    [/^features\/kafka\//, "kafka"],
    // The protocol of a database, and the form of its URL.
    [/^(?:config\/database|access\/backends)\//, "postgres", "mysql", "redis", "influx", "ldap"],
    // Sources of access rules without a back end: a format of files, and the rules that a client brings.
    [
      /^(?:config\/sections\/authorization|access\/rules\/\w+|manage\/users\/limitToOwnTopics)\.ts/,
      "dynamic_security",
      "jwt"
    ],
    // The form of this authenticator.
    [/^dashboard\/access\/Tokens\.tsx/, "jwt"],
    // The node's own users also serve SCRAM, and the API manages them.
    [/^(?:access\/scram|manage\/accessRules)\//, "users"]
  ]
  const isAboutStore = (line: string) => /\bengine\b/i.test(line)
  /** Without comments, and without the explanations of settings. */
  const linesOf = (file: string) =>
    textOf(file).replace(/\/\*[\s\S]*?\*\/|(?<=^|\s)\/\/[^\n]*|(?<=\)|explanation: )`\n(?:\\.|[^`\\])*`/g, "").split(
      "\n"
    )

  it("no file tests the name of a type outside its folder", () => {
    const leaks = files.flatMap((file) => {
      const known = otherMeanings.filter(([where]) => where.test(file))
      const foreign = all.map(({ type }) => type).filter((type) =>
        !all.some((one) => one.type === type && isOf(file, one)) &&
        !known.some(([, ...types]) => types.length === 0 || types.includes(type))
      )
      const patterns = foreign.map(leakOf)
      return linesOf(file).filter((line) => patterns.some((one) => one.test(line)) && !isAboutStore(line))
        .map((line) => `${file}: ${line.trim()}`)
    })
    assert.deepStrictEqual(leaks, [])
  })

  it("the search finds comparisons, lists and tables", () => {
    const leaks = [["http", `sink.type === "http"`], ["mysql", `["a", "mysql"]`], ["redis", "  redis: 1,"]] as const
    for (const [type, line] of leaks) assert.match(line, leakOf(type))
  })

  it("each folder is in its list, and the start loads only its declaration", () => {
    const declarations = files.filter((file) => /\/declaration\.ts$|^config\/sections\/authenticators\//.test(file))
    assert.sameMembers(declarations, all.map(({ declaration }) => declaration))
    assert.sameMembers([...loadedWith("app/startNode.ts")].filter(isWithin), declarations)
    assert.includeMembers(declarations, [...loadedWith("features/messageRules/MessageRules.ts")].filter(isWithin))
  })
})

describe("outbound connections", () => {
  const outside = files.filter((file) => !file.startsWith("base/platform/outbound/") && !isPage(file))
  const having = (pattern: RegExp) => outside.filter((file) => pattern.test(textOf(file)))

  it("only platform/outbound/ opens sockets", () => {
    const client =
      /(?:^import (?!type )(?:[^"{]+|[^"]*\b(?:connect|createConnection|request|get|Agent)\b[^"]*)|import\()"node:(?:net|tls|https?|http2|dgram)"/m
    assert.sameMembers(having(client), [
      // The MQTT client of the commands, whose address is the user's own. It starts quickly, without Effect.
      "manage/mqttClient/BrokerAccess.ts",
      // This program's own socket files and pipes.
      "broker/http/requestHttpSocket.ts",
      "base/platform/unixSocket.ts",
      "base/platform/windows/pipeFile.ts"
    ])
  })

  it("HTTP requests use fetchTrusting, and nothing else asks the guard or the runtime for a connection", () => {
    const direct =
      /(?:[=>(,?:]|await|return|void)\s*(?:globalThis\.)?fetch\(|\bnew (?:Web)?Socket\(|\b(?:Bun|Deno)\.connect|\blimitedTo\b/
    for (const line of ["await fetch(url)", "() => fetch(url)", "new WebSocket(url)"]) assert.match(line, direct)
    assert.deepStrictEqual(linesWith(direct, (file) => outside.includes(file)), [])
    const clients = having(/\b(?:Fetch|Node)HttpClient\.layer/)
    assert.isNotEmpty(clients)
    assert.includeMembers(having(/\bfetchTrusting\(/), clients)
  })

  it("the driver of a database gets its address from a dialer", () => {
    const drivers = having(
      /^import (?!type )[^"]*"(?:mysql2|ldapts|@redis\/client|@effect\/sql-pg(?:\/Pg(?:Connection|Client|Pool))?)"/m
    )
    assert.isNotEmpty(drivers)
    assert.includeMembers(having(/\bbackendDialer\(/), drivers)
  })
})

// A rule that finds nothing may be a rule that looks at nothing: each pattern is tried on code that breaks it.
describe("the rules can see", () => {
  it("imports of every form", () => {
    const text = [
      `import { a } from "./a.ts"`,
      `export * from "../b/B.ts"`,
      `import type {`,
      `  C`,
      `} from "./C.ts"`,
      `import "./d.ts"`,
      `const e = await import("./e.ts")`,
      `import * as fs from "node:fs"`
    ].join("\n")
    assert.deepStrictEqual(importsOf("x/X.ts", text), ["x/a.ts", "b/B.ts", "x/C.ts", "x/d.ts", "x/e.ts"])
  })

  it("JSON that is read without a bound", () => {
    const lines = ["JSON.parse(text)", "lines.map(JSON.parse)", "await request.json()", "Response.json(value)"]
    assert.deepStrictEqual(lines.map((line) => unboundedJson.test(line)), [true, true, true, false])
  })

  it("what a file loads", () => {
    const loaded = [...loadedWith("manage/server/lazyApi.ts"), ...loadedWith("manage/bans/api.ts")]
    assert.includeMembers(loaded, ["node:timers/promises", "manage/combining.ts", "effect/http-api"])
    for (const file of ["manage/server/NodeParts.ts", "manage/server/webHandler.ts"]) assert.notInclude(loaded, file)
  })

  it("folders that import each other", () => {
    const oneWay = [["a/x.ts", "b/x.ts"], ["a/x.ts", "a/y.ts"], ["b/x.ts", "c/x.ts"]] as const
    assert.isUndefined(circleOfFolders(oneWay))
    assert.strictEqual(circleOfFolders([...oneWay, ["c/y.ts", "a/y.ts"]]), "a -> b -> c -> a")
    assert.isString(circleOfFolders([["broker/a/x.ts", "broker/b/x.ts"], ["broker/b/y.ts", "broker/a/y.ts"]]))
  })

  it("circles", () => {
    assert.deepStrictEqual(circleIn(new Map([["a", ["b"]], ["b", ["c"]], ["c", ["b"]]])), ["b", "c", "b"])
    assert.strictEqual(circleIn(new Map([["a", ["b", "c"]], ["b", ["c"]], ["c", []]])), undefined)
  })

  it("code but not comments or strings", () => {
    assert.strictEqual(codeOf(`a // Bun.listen\n"Bun.x" + b /* process.env */`).replace(/ +/g, " "), `a \n + b `)
  })

  it("all the files", () => {
    assert.isAbove(files.length, 0)
    assert.deepStrictEqual(["mqtt/x.ts", "app/x.ts", "main.ts", "elsewhere/x.ts"].map(floorOf), [1, 11, 14, -1])
  })
})
