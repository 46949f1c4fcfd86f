// `emqttd import` converts topic rewrite, subscriptions at connect and delayed publishing.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { afterAll, assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { readFileSync } from "node:fs"
import { catalog } from "../../../../src/app/settings/catalog.ts"
import { importSettings } from "../../../../src/features/compat/import/importSettings.ts"
import { ImportFolder, read } from "./converted.ts"

const folder = new ImportFolder()
afterAll(() => folder.remove())

const imported = async (name: string, text: string) => {
  const file = folder.write(name, text)
  await Effect.runPromise(Effect.provide(importSettings(catalog, file, `${file}.toml`), NodeFileSystem.layer))
  const { notes, tree } = read(readFileSync(`${file}.toml`, "utf8"))
  return { tree, notes: notes.join("\n") }
}

const rule = (action: string, filter: string, pattern: string, to: string) => ({ action, filter, pattern, to })

const rewriteConfig = `%% Old meters
{topic, "m/#", [
  {rewrite, "^m/(\\\\d+)$", "meter/$1"},
  {rewrite, "^m/(.)\\\\1$", "twin"},
  {rewrite, "^m/(.+)$", "other/$1"}
]}.
{topic, "m/#", [{rewrite, "", "never"}]}.
`
const rulesOfFile = [rule("all", "m/#", "^m/(\\d+)$", "meter/$1"), rule("all", "m/#", "^m/(.+)$", "other/$1")]

const modules = (file: string) =>
  `[{emqttd, [{modules, [
    {subscription, [{"to/$c/$code", 1}, {"$queue/$u", 2}, backend]},
    {rewrite, [{file, "${file}"}]}
  ]}]}].`

describe("the original", () => {
  it("rewrite.config alone", async () => {
    const { notes, tree } = await imported("rewrite.config", rewriteConfig)
    assert.deepStrictEqual(tree, { rewrite: { rules: rulesOfFile } })
    assert.match(notes, /rewrite.config:4: .*linear time[^]*rewrite.config:7: .*never used/)
  })

  it("emqttd.config with the file that it names", async () => {
    folder.write("etc/old.config", rewriteConfig)
    const { notes, tree } = await imported("etc/emqttd.config", modules("etc/old.config"))
    assert.deepStrictEqual(tree.rewrite.rules, rulesOfFile)
    const topics = [{ filter: "to/${clientid}/$code", qos: 1 }, { filter: "$queue/${username}", qos: 2 }]
    assert.deepStrictEqual(tree.auto_subscribe.topics, topics)
    for (
      const part of [
        "access rules must now allow",
        "begins a shared subscription",
        "modules.subscription  (no equivalent)"
      ]
    ) {
      assert.include(notes, part)
    }
    assert.include((await imported("emqttd.config", modules("etc/lost.config"))).notes, "the rewrite rules are missing")
  })
})

describe("its successors", () => {
  it("the modules of EMQ 2 to EMQX 4, unless they are off", async () => {
    const lines = (state: string) =>
      [
        `module.subscription = ${state}`,
        "module.subscription.1.topic = $client/%c",
        "module.subscription.1.qos = 1",
        "module.subscription.1.rh = 2",
        `module.rewrite = ${state}`,
        "module.rewrite.pub.rule.1 = a/# ^a/(.+)$ b/$1",
        "module.rewrite.rule.2 = a/# ^a/(.+)$ c/x%c-%u/$1"
      ].join("\n")
    assert.deepStrictEqual((await imported("emq_modules.conf", lines("on"))).tree, {
      rewrite: {
        rules: [
          rule("publish", "a/#", "^a/(.+)$", "b/$1"),
          rule("subscribe", "a/#", "^a/(.+)$", "c/x${clientid}-${username}/$1")
        ]
      },
      auto_subscribe: { topics: [{ filter: "$client/%c", qos: 1, retain_handling: 2 }] }
    })
    assert.deepStrictEqual((await imported("off.conf", lines("off"))).tree, {})
  })

  it("EMQX 5, whose last rewrite rule comes first", async () => {
    const { notes, tree } = await imported(
      "cluster.hocon",
      `rewrite = [
        { action = all, source_topic = "a/#", re = "^a/(.+)$", dest_topic = "b/\${clientid}/$1" }
        { action = publish, source_topic = "a/late", re = "(.+)", dest_topic = "$delayed/5/$1" }
      ]
      auto_subscribe.topics = [{ topic = "u/\${username}", qos = 2, nl = 1, rap = 1 }, { topic = "p/\${port}" }]
      delayed { enable = false, max_delayed_messages = 500 }`
    )
    assert.deepStrictEqual(tree.rewrite.rules, [
      rule("publish", "a/late", "(.+)", "$delayed/5/$1"),
      rule("all", "a/#", "^a/(.+)$", "b/${clientid}/$1")
    ])
    const topic = { filter: "u/${username}", qos: 2, no_local: true, retain_as_published: true }
    assert.deepStrictEqual(tree.auto_subscribe.topics, [topic])
    assert.deepStrictEqual(tree.delayed, { enabled: false, max_messages: 500, max_messages_per_publisher: 500 })
    assert.match(notes, /auto_subscribe.topics.1 .*left out.*\$\{port\}/)
  })
})
