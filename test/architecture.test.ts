// Holds the sources to the floors of docs/internals/architecture.md and to the rules that a compiler cannot see.
import { assert, describe, it } from "@effect/vitest"
import * as fs from "node:fs"
import * as path from "node:path"
import { authenticatorModules } from "../src/access/authenticators/authenticatorModules.ts"
import { texts } from "../src/dashboard/texts.ts"
import { sinkModules } from "../src/features/messageRules/openSink.ts"

const floors: ReadonlyArray<ReadonlyArray<string>> = [
  ["mqtt", "std"],
  ["store", "config", "ledger", "metrics", "otp", "platform"],
  ["router", "retain", "stream", "access", "publish", "hooks", "http"],
  ["session", "cluster"],
  ["listener", "connection", "consumer", "extension"],
  ["bridge", "messageRules", "notify", "plugin", "sys", "trace"],
  ["app", "manage", "web"],
  ["cli", "dashboard", "library", "terminal"]
]
const entryPoint = "main.ts" // stands above all floors

const root = path.resolve(import.meta.dirname, "../src")
const files = fs.readdirSync(root, { recursive: true, encoding: "utf8" })
  .map((file) => file.split(path.sep).join("/"))
  .filter((file) => /\.tsx?$/.test(file))
  .sort()
const textOf = (file: string): string => fs.readFileSync(path.join(root, file), "utf8")
/** The subcommands of `emqttd ctl` and their client stand in manage/, and belong to the command line. */
const isSubcommand = (file: string): boolean => /^manage\/(?:\w+\/)?ctl/.test(file)
/** The declaration of a sink or an authenticator stands in its folder, and belongs to the settings. */
const isDeclaration = (file: string): boolean =>
  /^(?:messageRules\/sinks|access\/authenticators)\/\w+\/declaration\.ts$/.test(file)
/** The page and the settings of a resource stand in its folder too. */
const isPage = (file: string): boolean => /^(?:dashboard\/|manage\/.*\.tsx$)/.test(file)
const isSettings = (file: string): boolean => /^manage\/\w+\/settings\.ts$/.test(file)
const topFolderOf = (file: string): string =>
  isDeclaration(file) || isSettings(file) ? "config" : isPage(file) ? "dashboard" : file.split("/")[0] ?? ""
const floorOf = (file: string): number => {
  const folder = isSubcommand(file) ? "cli" : topFolderOf(file)
  return file === entryPoint ? floors.length : floors.findIndex((folders) => folders.includes(folder))
}

/** The code without comments and without the contents of strings and templates, so that words in them count for nothing. */
const codeOf = (text: string): string =>
  text.replace(
    /\/\*[\s\S]*?\*\/|\/\/[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\.|[^`\\])*`/g,
    (found) => found.replace(/[^\n]/g, " ")
  )

/** Relative imports, also `export … from`, `import type`, bare and dynamic ones. */
/** Names with `${` stand in the text of a file that the program writes, and not in an import. */
const importsOf = (file: string, text: string = textOf(file)): ReadonlyArray<string> =>
  [...text.matchAll(/(?:\bfrom\s*|\bimport\s*\(?\s*)["'](\.(?:(?!\$\{)[^"'])+)["']/g)]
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
  "platform/json/",
  // Records of the store, and its export.
  "access/accounts/",
  "access/bans/Ban.ts",
  "access/keys/ApiKey.ts",
  "access/rules/RuleDatabase.ts",
  "access/users/User.ts",
  "store/RecordKind.ts",
  "store/Loss.ts",
  "store/postgres/MemberStores.ts",
  "store/postgres/cluster/PgSharedDatabase.ts",
  "messageRules/Envelope.ts",
  "publish/storedSubject.ts",
  "store/records/rows.ts",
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
  "manage/cluster/inviteMessages.ts",
  // The page runs in the browser.
  "dashboard/",
  // Settings.
  "features/bridges/settings/bridgePresets.ts",
  "config/listSettings.ts",
  "features/bridges/settings/madeBridges.ts",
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

/** Names each pair of top folders that import each other, with one import of each direction. */
const mutualFolders = (imports: ReadonlyArray<readonly [from: string, to: string]>): ReadonlyArray<string> => {
  const foldersOf = (...both: ReadonlyArray<string>) => both.map(topFolderOf).join(" ")
  const examples = new Map(imports.map(([from, to]) => [foldersOf(from, to), [from, to] as const]))
  return [...examples.values()].flatMap(([from, to]) => {
    const back = examples.get(foldersOf(to, from))
    return back !== undefined && foldersOf(from) < foldersOf(to) ? [`${from} -> ${to}, ${back.join(" -> ")}`] : []
  })
}

describe("the building", () => {
  it("every folder has a floor", () => {
    assert.deepStrictEqual(files.filter((file) => floorOf(file) < 0), [])
  })

  it("imports never go up", () => {
    const up = files.flatMap((file) =>
      importsOf(file).filter((to) => floorOf(to) > floorOf(file)).map((to) => `${file} -> ${to}`)
    )
    assert.deepStrictEqual(up, [])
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

  it("no two top folders import each other, not even types or lazily", () => {
    assert.deepStrictEqual(mutualFolders(files.flatMap((file) => importsOf(file).map((to) => [file, to] as const))), [])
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
    assert.deepStrictEqual(linesWith(runtime, (file) => !file.startsWith("platform/")), [])
    const modules = files.filter((file) =>
      !file.startsWith("platform/") && /(?:from|import)\s*\(?\s*["']bun(?::[a-z]+)?["']/.test(textOf(file))
    )
    assert.deepStrictEqual(modules, [])
  })

  it("only config/ reads the environment, except five variables about the process", () => {
    const environment = /\bprocess\s*(?:\?\.|\.)\s*env\b/
    assert.deepStrictEqual(
      linesWith(environment, (file) => !file.startsWith("config/")).map((line) => line.split(":")[0]),
      Array(5).fill("src/base/platform/processInfo.ts")
    )
  })

  it("mqtt/ and std/ are pure: no Effect, no sockets, no files, no clock", () => {
    const pure = files.filter((file) => floorOf(file) === 0)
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
      importsOf(file, textOf(file).replace(/^import type [^"]+"[^"]+"/gm, "")).filter((to) =>
        isPage(to) !== isPage(file)
      )
    )
    const shared =
      /^(?:std\/(?:backoff|BoundedMap|collections|errors|InputError|text)\.ts|mqtt\/(?:ReasonCode\.ts|Topic\.ts|scanUtf8\.ts|sparkplug\/)|manage\/(?:onboarding\/importFiles|removal\/items|tenants\/quotaUnits|topicTree\/chartedNumber|streams\/fieldTable)\.ts|platform\/(?:addresses|plainLetters|spreadsheetText)\.ts|access\/rules\/claimPairs\.ts|config\/listenerTypes\.ts|listener\/certificates\/newSerial\.ts)/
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
    assert.deepStrictEqual(linesWith(unboundedJson, (file) => !readsOwnJson.some((own) => file.startsWith(own))), [])
    const unused = readsOwnJson.filter((own) => linesWith(unboundedJson, (file) => file.startsWith(own)).length === 0)
    assert.deepStrictEqual(unused, [])
  })

  it("no escape from the type checker", () => {
    assert.deepStrictEqual(linesWith(/\bas any\b|:\s*any\b|<any>|\bas unknown as\b/, () => true), [])
    const ignored = files.filter((file) => /@ts-(?:ignore|expect-error|nocheck)/.test(textOf(file)))
    assert.deepStrictEqual(ignored, [])
  })
})

describe("management", () => {
  const inResources = files.filter((file) => /^manage\/(?!server\/|ctl\/)\w+\//.test(file))
  const resources = [...new Set(inResources.map((file) => file.split("/")[1]))]
  const loaded = (start: string, pattern: RegExp) => [...loadedWith(start)].filter((file) => pattern.test(file))

  it("each resource has its api.ts and handlers.ts, and stands in the list", () => {
    const wanted = resources.flatMap((name) => [`manage/${name}/api.ts`, `manage/${name}/handlers.ts`])
    assert.includeMembers([...importsOf("manage/resources.ts")], wanted)
  })

  it("the definition of the API loads no server code", () => {
    const server =
      /^(?:manage\/(?:server|ctl|config\/stored)|app|web|cli|terminal|listener|connection|session|cluster|store)\/|\/(?:handlers|ctl\w*)\.ts$/
    const definition = ["manage/Api.ts", ...resources.map((name) => `manage/${name}/api.ts`)]
    assert.deepStrictEqual(definition.flatMap((file) => loaded(file, server)), [])
  })

  it("the start of the broker loads neither the API nor its handlers", () => {
    const api = /^effect\/http|^manage\/Api\.ts$|^manage\/\w+\/(?:api|handlers)\.ts$/
    assert.deepStrictEqual(loaded("app/startNode.ts", api), [])
    assert.isNotEmpty(loaded("web/site.ts", api))
  })

  it("neither the start nor the dashboard loads the code that verifies tokens", () => {
    const ofTokens = /^(?:jose|openid-client)$|^access\/tokens\/(?:Token|KeySet|RemoteKeys)/
    assert.deepStrictEqual(["app/startNode.ts", "web/site.ts"].flatMap((file) => loaded(file, ofTokens)), [])
    assert.isNotEmpty(loaded("features/sso/SsoClient.ts", ofTokens))
  })

  it("only a Kafka sink or source loads the Kafka client, and one file imports its library", () => {
    const ofKafka = /^@platformatic\/|^platform\/kafka\//
    const starts = ["cli/Emqttd.ts", "app/startNode.ts", "web/site.ts", "cli/ctl/subcommands.ts"]
    assert.deepStrictEqual(starts.flatMap((file) => loaded(file, ofKafka)), [])
    assert.include(loaded("features/kafka/client/KafkaClient.ts", ofKafka), "@platformatic/kafka")
    assert.deepStrictEqual(linesWith(/"@platformatic\//, (file) => file !== "features/kafka/client/wire.ts"), [])
  })

  it("the start of the broker does not load its entities in Home Assistant", () => {
    assert.sameMembers(loaded("app/startNode.ts", /^app\/homeAssistant\//), [
      "features/homeAssistant/layer.ts",
      "features/homeAssistant/announced.ts"
    ])
  })

  it("the broker loads no subcommand of ctl, and these load neither the API nor its client", () => {
    const api =
      /^effect\/http|^manage\/(?:Api|\w+\/api|\w+\/handlers)\.ts$|^manage\/ctl\/(?:NodeClient|askWorkers|remoteNode)/
    assert.deepStrictEqual(loaded("cli/Emqttd.ts", api), [])
    assert.deepStrictEqual(loaded("cli/Emqttd.ts", /^manage\/\w+\/ctl\.ts$/), [])
    assert.deepStrictEqual(loaded("cli/ctl/subcommands.ts", api), [])
    assert.isNotEmpty(loaded("cli/ctl/subcommands.ts", /^manage\/plugins\/ctl\.ts$/))
  })

  it("ctl loads neither the handlers nor the broker", () => {
    const starts = files.filter((file) => isSubcommand(file) || file.startsWith("cli/ctl/"))
    assert.deepStrictEqual(
      starts.flatMap((file) => loaded(file, /^app\/|^manage\/config\/stored\/|\/handlers\.ts$/)),
      []
    )
  })

  it("only endpoint.ts makes groups of endpoints, so each endpoint says how it combines", () => {
    assert.deepStrictEqual(linesWith(/\bHttpApiGroup\.make\b/, (file) => file !== "manage/endpoint.ts"), [])
  })
})

describe("sinks and authenticators", () => {
  const foldersOf = (parent: string, modules: object) =>
    Object.keys(modules).map((type) => {
      const name = type.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase())
      return { type, folder: `${parent}/${name}/` }
    })
  const all = [
    ...foldersOf("messageRules/sinks", sinkModules),
    ...foldersOf("access/authenticators", authenticatorModules)
  ]
  const isWithin = (file: string) => all.some(({ folder }) => file.startsWith(folder))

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
    [/^(?:config\/sections\/declarations|messageRules\/openSink|access\/authenticators\/authenticatorModules)\.ts/],
    // The importers translate the settings of other brokers.
    [/^cli\/import\//],
    // The protocol of a database, and the form of its URL.
    [/^(?:config\/database|access\/backends)\//, "postgres", "mysql", "redis", "influx", "ldap"],
    // The example for the required setting `type`.
    [/^config\/sections\/sinks\.ts/, "postgres"],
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
        !all.some((one) => one.type === type && file.startsWith(one.folder)) &&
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
    assert.sameMembers(files.filter(isDeclaration), all.map(({ folder }) => `${folder}declaration.ts`))
    for (const start of ["app/startNode.ts", "messageRules/MessageRules.ts"]) {
      assert.sameMembers([...loadedWith(start)].filter(isWithin), files.filter(isDeclaration))
    }
  })
})

describe("outbound connections", () => {
  const outside = files.filter((file) => !/^(?:platform\/outbound|dashboard)\//.test(file))
  const having = (pattern: RegExp) => outside.filter((file) => pattern.test(textOf(file)))

  it("only platform/outbound/ opens sockets", () => {
    const client =
      /(?:^import (?!type )(?:[^"{]+|[^"]*\b(?:connect|createConnection|request|get|Agent)\b[^"]*)|import\()"node:(?:net|tls|https?|http2|dgram)"/m
    assert.sameMembers(having(client), [
      // The MQTT client of the commands, whose address is the user's own. It starts quickly, without Effect.
      "manage/mqttClient/BrokerAccess.ts",
      // This program's own socket files and pipes.
      "http/requestHttpSocket.ts",
      "platform/unixSocket.ts",
      "platform/windows/pipeFile.ts"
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
    for (const file of ["manage/server/ManagedNode.ts", "manage/server/webHandler.ts"]) assert.notInclude(loaded, file)
  })

  it("folders that import each other", () => {
    const oneWay = [["a/x.ts", "b/x.ts"], ["a/x.ts", "a/y.ts"], ["b/x.ts", "c/x.ts"]] as const
    assert.deepStrictEqual(mutualFolders(oneWay), [])
    assert.deepStrictEqual(mutualFolders([...oneWay, ["b/y.ts", "a/y.ts"]]), ["a/x.ts -> b/x.ts, b/y.ts -> a/y.ts"])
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
    assert.deepStrictEqual(["mqtt/x.ts", "app/x.ts", "main.ts", "elsewhere/x.ts"].map(floorOf), [0, 6, 8, -1])
  })
})
