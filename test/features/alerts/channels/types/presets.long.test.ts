// The web services, imitated on loopback. Each imitation refuses what the documentation of its service forbids.
import { assert, describe, it } from "@effect/vitest"
import { readFileSync } from "node:fs"
import type { Notification } from "../../../../../src/features/alerts/channels/Channel.ts"
import { repository } from "../../../../../src/features/alerts/channels/types/digest.ts"
import { withService } from "../../../messageRules/withService.ts"
import type { Values } from "../../../../support/confinedSettings.ts"
import { hostile, hostileNotification, hugeNotifications, notification, row, send, startedAt } from "./sending.ts"

type Request = Parameters<Parameters<typeof withService>[0]>[0]

interface Imitation {
  readonly table: Values
  readonly path: string
  /** Throws for a request that the service would refuse or misread. Returns the text that a person sees. */
  readonly read: (body: ReturnType<typeof JSON.parse>, request: Request) => string
}

const within = (text: string, most: number) =>
  assert.isTrue(text.length > 0 && text.length <= most, `length ${text.length}`)
const decoded = (text: string) => text.replaceAll("&lt;", "<").replaceAll("&gt;", ">").replaceAll("&amp;", "&")
const ownLink = String.raw`${repository}/[^\s"|)]+`

const manual = readFileSync("docs/reference/channels.md", "utf8")
const bodyInManual = (name: string) =>
  new RegExp(`--name ${name}[^']*body='(.*)'`).exec(manual)?.[1] ?? assert.fail(name)

const imitations: Readonly<Record<string, Imitation>> = {
  gotify: {
    table: { type: "webhook", token: "SESAMEtoken", body: bodyInManual("gotify") },
    path: "/message",
    read: ({ message, priority, title }, { headers }) => {
      assert.deepStrictEqual([headers.authorization, priority], ["Bearer SESAMEtoken", 8])
      within(message, 65_535)
      return `${title}\n${message}`
    }
  },
  pushover: {
    table: { type: "webhook", token: "SESAMEtoken", password: "SESAMEuser", body: bodyInManual("pushover") },
    path: "/1/messages.json",
    read: ({ message, title, token, user }, { headers }) => {
      assert.deepStrictEqual([headers.authorization, token, user], [undefined, "SESAMEtoken", "SESAMEuser"])
      within(title, 250)
      within(message, 1_024)
      return `${title}\n${message}`
    }
  },
  webhook: {
    table: { token: "SESAMEtoken", headers: ["X-Key: SESAMEkey"] },
    path: "/SESAMEpath",
    read: ({ text, title }, { body, headers }) => {
      assert.include(headers, { authorization: "Bearer SESAMEtoken", "x-key": "SESAMEkey" })
      assert.isBelow(Buffer.byteLength(body), 1024 * 1024)
      return `${title}\n${text}`
    }
  },
  slack: {
    table: {},
    path: "/services/T0/B0/SESAMEpath",
    read: ({ blocks, text }) => {
      assert.notInclude(text, "<")
      within(text, 4_000)
      assert.notMatch(text.replace(/^(?:`[^`\n]+`|&lt;)+$/gm, ""), /`|everyone|e\.invalid/)
      assert.isAtMost(blocks.length, 50)
      for (const { text, type } of blocks) {
        within(text.text, type === "header" ? 150 : 3_000)
        assert.match(text.text, text.type === "mrkdwn" ? new RegExp(`^<${ownLink}\\|Manual>$`) : /^[^<>]*$/)
      }
      return decoded(blocks.map(({ text }: { text: { text: string } }) => text.text).join("\n"))
    }
  },
  teams: {
    table: {},
    path: "/workflows/1/invoke?sig=SESAMEquery",
    read: ({ attachments: [{ content, contentType }], type }, { body }) => {
      assert.deepStrictEqual([type, contentType, content.type], [
        "message",
        "application/vnd.microsoft.card.adaptive",
        "AdaptiveCard"
      ])
      assert.isBelow(body.length * 2, 28_000)
      assert.notMatch(body, /<\/?at>|\{\{|"TextBlock"/)
      return content.body.map((one: { inlines?: [{ text: string }]; actions: [{ url: string }] }) =>
        one.inlines?.[0].text ?? one.actions[0].url
      ).join("\n")
    }
  },
  discord: {
    table: {},
    path: "/api/webhooks/1/SESAMEpath",
    read: ({ allowed_mentions, embeds: [{ description, title }] }, { headers, url }) => {
      assert.strictEqual(url, "/api/v10/webhooks/1/SESAMEpath?wait=true")
      assert.match(headers["user-agent"] ?? "", /^DiscordBot \(/)
      assert.deepStrictEqual(allowed_mentions, { parse: [] })
      within(title, 256)
      within(description, 4_096)
      assert.notMatch(description.replace(/^`[^`\n]+`$/gm, ""), /`|everyone|e\.invalid/)
      return `${title}\n${description}`.replace(/\\([@[\]])/g, "$1")
    }
  },
  telegram: {
    table: { token: "12:SESAMEtoken", chat_id: -100123, topic_id: 7 },
    path: "",
    read: ({ chat_id, message_thread_id, parse_mode, text }, { url }) => {
      assert.strictEqual(message_thread_id, 7)
      assert.deepStrictEqual([url, chat_id, parse_mode], ["/bot12:SESAMEtoken/sendMessage", "-100123", "HTML"])
      const shown = text.replace(new RegExp(`<(b|code|a)(?: href="(${ownLink})")?>([^<>]+)</\\1>`, "g"), "$3$2")
      assert.notMatch(shown, /[<>]|&(?!lt;|gt;|amp;)/)
      assert.notMatch(text.replace(/<code>.*?<\/code>/g, ""), /everyone|e\.invalid/)
      within(decoded(shown), 4_096)
      return decoded(shown)
    }
  },
  ntfy: {
    table: { username: "ann", password: "SESAMEpassword" },
    path: "/behind/SESAMEtopic",
    read: ({ message, priority, title, topic }, { headers, url }) => {
      assert.deepStrictEqual([url, topic], ["/behind/", "SESAMEtopic"])
      assert.strictEqual(headers.authorization, `Basic ${btoa("ann:SESAMEpassword")}`)
      assert.isAtMost(Buffer.byteLength(message), 4_096)
      assert.include([1, 2, 3, 4, 5], priority)
      return `${title}\n${message}`
    }
  },
  pagerduty: {
    table: { token: "SESAMEtoken" },
    path: "/v2/enqueue",
    read: ({ dedup_key, event_action, links, payload, routing_key }, { body }) => {
      assert.strictEqual(routing_key, "SESAMEtoken")
      within(dedup_key, 255)
      if (event_action === "resolve") return ""
      within(payload.summary, 1_024)
      within(payload.source, 255)
      assert.include(["critical", "error", "warning", "info"], payload.severity)
      assert.isBelow(body.length, 512_000)
      return [payload.summary, ...Object.values(payload.custom_details).flat(), links[0]?.href].join("\n")
    }
  }
}

const textsIn = (value: unknown): ReadonlyArray<string> =>
  typeof value === "string" ? [value] : Object.values(value ?? {}).flatMap(textsIn)

/** Returns the requests of the channel, and what a person sees of them. */
const sent = async (type: string, notifications: ReadonlyArray<Notification>, others: Values = {}) => {
  const { path, read, table } = imitations[type] ?? assert.fail(type)
  let requests: ReadonlyArray<Request> = []
  await withService((_, response) => response.end("ok"), async (url, seen) => {
    assert.isUndefined(await send({ type, url: url + path, ...table }, notifications, others))
    requests = seen
  })
  const bodies = requests.map(({ body }) => JSON.parse(body))
  assert.isTrue(textsIn(bodies).every((text) => text.isWellFormed()))
  for (const { headers } of requests) assert.strictEqual(headers["content-type"], "application/json")
  return { bodies, shown: requests.map((request, index) => read(bodies[index], request)).join("\n") }
}

const many = Array.from({ length: 37 }, (_, index) => row({ subject: `m${index}`, count: 100 - index }))

describe.each(Object.entries(imitations))("%s", (type, { path, table }) => {
  it("says what, who, how many, since when and what to do", async () => {
    const { shown } = await sent(type, [notification({ began: many })])
    for (
      const part of [
        "Error: A queue is full",
        "37 clients: m0, m1, m2 and 34 more",
        "Since 2026-01-02 03:04 UTC on a@host. Lost in all: 3,034.",
        "Raise queue.capacity.",
        "/docs/reference/limits.md#queues"
      ]
    ) assert.include(shown, part)
  })

  it("shows texts of clients as text", async () => {
    const { shown } = await sent(type, [hostileNotification])
    assert.include(shown, "@everyone <!channel>")
    assert.include(shown, "& Bcc: x@e.invalid\\u0000\\u202e\\ud800")
    assert.notMatch(shown, /[^\P{Cc}\n]|\u202e/u)
  })

  it("keeps within the limits, and says what it has left out", async () => {
    const { shown } = await sent(type, hugeNotifications)
    assert.include(shown, "And 4,990 more, 5,000 in all.")
    if (type !== "pagerduty") assert.match(shown, /\d+ more did not fit here/)
  })

  it("sends a test", async () => {
    assert.include((await sent(type, [notification({ isTest: true })])).shown, "Test: This channel works")
  })

  it("has no secret in its failure, also if the service repeats the request", () =>
    withService((request, response) => response.writeHead(403).end(JSON.stringify(request)), async (url) => {
      const failure = await send({ type, url: url + path, ...table }, notification({ isTest: true }))
      assert.include(failure, { isPermanent: true })
      assert.include(failure?.response, "headers")
      assert.notMatch(`${failure?.message} ${failure?.response}`, /SESAME|U0VTQU1F|YW5u/)
    }))
})

it.each([["slack", "text"], ["pushover", "message"]])("%s has a result unchanged in %s", async (type, field) => {
  const text = 'warm", "x": "\\ ${token} $1'
  const { bodies: [body] } = await sent(type, [notification({ notices: [{ rule: "r", texts: [text], count: 1 }] })])
  assert.include(body[field], text)
})

it.each([
  ['{"a": ${text}}', /inside a string/],
  ['{"a": "${txt}"}', /is no placeholder/],
  ['{"a": "${text:2}"}', /is no placeholder/],
  ['{"a": "${token}"}', /has a placeholder for it/]
])("refuses the body %s", (body, error) => {
  assert.throws(() => send({ type: "webhook", url: "http://127.0.0.1:1", body }, []), error)
})

describe("a refusal", () => {
  it("keeps the ordinary words of the address, and hides chosen ones", () =>
    withService((_, response) => response.writeHead(400).end("message priority v2 walrus push"), async (url) => {
      const failure = await send({ type: "webhook", url: `${url}/v2/message/walrus?priority=push` }, notification())
      assert.strictEqual(failure?.response, "message priority v2 ******** ********")
    }))

  it.each([
    [429, { "retry-after": "7" }, "", { isPermanent: false, retryAfterMillis: 7_000 }],
    [429, { "retry-after": "1" }, `{"retry_after": 1.5}`, { isPermanent: false, retryAfterMillis: 1_500 }],
    [429, {}, `{"ok":false,"parameters":{"retry_after":31}}`, { isPermanent: false, retryAfterMillis: 31_000 }],
    [503, {}, "", { isPermanent: false }],
    [404, {}, "no_service", { isPermanent: true, response: "no_service" }],
    [307, { location: "/elsewhere" }, "", { isPermanent: true }]
  ])(
    "with %i, %o and %o",
    (status, headers, body, expected) =>
      withService((_, response) => response.writeHead(status, headers).end(body), async (url, seen) => {
        assert.include(await send({ type: "slack", url }, notification({ isTest: true })), expected)
        assert.lengthOf(seen, 1)
      })
  )
})

describe("the text", () => {
  const textOf = async (one: Notification, others?: Values) => (await sent("ntfy", [one], others)).shown

  it("begins with the most severe kind, and tells ends and what goes on", async () => {
    const full = row({
      kind: "store",
      title: "The store is full",
      severity: "critical",
      subject: "a@host",
      message: "Full."
    })
    const ended = row({ kind: "old", title: "Old", ended_at: startedAt + 60_000, acknowledged_by: "ann" })
    const began = [row(), full]
    const text = await textOf(
      notification({ began, ended: [ended], active: [...began, row({ kind: "old", subject: "other" })] }),
      { "alerts.dashboard_url": "https://broker.test/ui/" }
    )
    const since = "Since 2026-01-02 03:04 UTC on a@host.\nRaise queue.capacity.\n" +
      "To acknowledge: emqttd ctl alerts acknowledge --kind"
    const manual = "Manual: https://broker.test/ui/manual/reference/limits.html#queues"
    assert.deepStrictEqual(text.split("\n\n"), [
      `Critical: The store is full (and 2 more) [a@host]\nCritical: The store is full\n  Full.\n${since} store\n${manual}`,
      `Error: A queue is full\n  meter: 3 messages are lost.\n${since} queue_full\n${manual}`,
      "Ended: Old\n  meter\n  Acknowledged by ann\n" +
      "From 2026-01-02 03:04 UTC to 2026-01-02 03:05 UTC. It goes on for 1 more.",
      "Earlier alerts that are still active: 1.\nDashboard: https://broker.test/ui/#alerts"
    ])
  })

  it("names a brief alert once, and does not count the row of the others as a client", async () => {
    const began = [row({ subject: "(others)", count: 4_000, client_id: undefined }), ...many]
    const text = await textOf(notification({ began, ended: began, active: [] }))
    assert.match(
      text,
      /^Already ended: Error: A queue is full \(over 37 affected\) \[a@host\]\n {2}Over 37 clients: m0, m1, m2 and over 34/
    )
    assert.notInclude(text, "Ended")
  })
})

it("the webhook has the rows unchanged, and counts those that do not fit", async () => {
  const { bodies: [small, huge] } = await sent("webhook", [hostileNotification, ...hugeNotifications.slice(0, 1)])
  assert.include(small, { id: "n1", node: "a@host", test: false, omitted: 0, active_count: 1 })
  assert.strictEqual(small.began[0].subject, hostile.toWellFormed())
  assert.isAbove(huge.omitted, 0)
  assert.strictEqual(huge.began.length + huge.omitted, 600)
})

it("a silenced alert is told as such, and not as ended", async () => {
  const { bodies: [body] } = await sent("webhook", [notification({ silenced: [row({ subject: "a" })] })])
  assert.match(body.title, /^Silenced: /)
  assert.deepStrictEqual([body.silenced.length, body.ended.length], [1, 0])
})

it("Slack and Mattermost both show the signs in the text of a client", async () => {
  const quoted = "temp > -15 & a < b <<!here> &gt;"
  const { bodies } = await sent("slack", [notification({ notices: [{ rule: "r", texts: [quoted], count: 1 }] })])
  const parts = bodies[0].text.split("\n").find((line) => line.includes("temp")).split("`")
  const inMattermost = parts.map((part, at) => at % 2 === 1 ? part : decoded(part)).join("")
  for (const shown of [inMattermost, decoded(parts.join(""))]) assert.include(shown.replaceAll("\u200b", ""), quoted)
})

it("Telegram follows a group that has become a supergroup", () => {
  const moved = { ok: false, error_code: 400, parameters: { migrate_to_chat_id: -1001234567890 } }
  return withService(
    ({ body }, response) =>
      JSON.parse(body).chat_id === "-5" ? response.writeHead(400).end(JSON.stringify(moved)) : response.end(),
    async (url, seen) => {
      const one = notification({ began: [row()] })
      assert.isUndefined(await send({ type: "telegram", url, token: "1:a", chat_id: -5 }, [one, one]))
      assert.deepStrictEqual(seen.map(({ body }) => JSON.parse(body).chat_id), [
        "-5",
        ...Array(2).fill("-1001234567890")
      ])
    }
  )
})

describe("PagerDuty", () => {
  const eventsOf = (bodies: ReadonlyArray<Values>) => bodies.map((one) => `${one["event_action"]} ${one["dedup_key"]}`)

  it("has one incident for a kind, whichever node sends, until none of the kind is active", async () => {
    const [a, b] = [row({ subject: "a" }), row({ subject: "b", node: "b@host" })]
    const { bodies } = await sent("pagerduty", [
      notification({ began: [a] }),
      notification({ node: "b@host", began: [b], active: [a, b] }),
      notification({ ended: [a], active: [b] }),
      notification({ ended: [b] }),
      notification({ silenced: [a] })
    ])
    assert.deepStrictEqual(
      eventsOf(bodies),
      ["trigger", "trigger", "resolve", "resolve"].map((one) => `${one} emqttd/c/queue_full`)
    )
    assert.strictEqual(bodies[1].payload.summary, "Error: A queue is full (2 affected): 2 clients: a, b")
  })

  it.each([
    ["devices", (subject) => row({ kind: "device_missing", subject })],
    ["bridges", (subject) => row({ kind: "bridge_down", subject, name: subject })]
  ])("has an incident for each of two %s, also if their long names begin alike", async (_, rowOf) => {
    const [a, b] = ["a", "b"].map((last) => rowOf("x".repeat(255) + last))
    const { bodies } = await sent("pagerduty", [
      notification({ began: [a] }),
      notification({ began: [{ ...b, severity: "critical" }], active: [a, b] }),
      notification({ ended: [a], active: [b] })
    ])
    const [first, second] = bodies.map(({ dedup_key }) => dedup_key)
    assert.notStrictEqual(first, second)
    assert.deepStrictEqual(eventsOf(bodies), [`trigger ${first}`, `trigger ${second}`, `resolve ${first}`])
    assert.include(bodies[1].payload, { severity: "critical", class: b.kind })
  })

  it("has an incident for each notification of a message rule", async () => {
    const notices = [{ rule: "r", texts: ["warm"], count: 1 }]
    const { bodies } = await sent("pagerduty", ["n1", "n2"].map((id) => notification({ id, notices })))
    assert.deepStrictEqual(eventsOf(bodies), ["trigger emqttd/c/rule/r/n1", "trigger emqttd/c/rule/r/n2"])
  })

  it("goes on where the rate limit has stopped it", () => {
    let count = 0
    const one = notification({ began: ["a", "b", "c"].map((subject) => row({ kind: "device_missing", subject })) })
    return withService((_, response) => response.writeHead(++count === 3 ? 429 : 202).end(), async (url, seen) => {
      assert.isUndefined(await send({ type: "pagerduty", url, token: "t" }, one, {}, 1))
      const keys = seen.map(({ body }) => JSON.parse(body).dedup_key)
      assert.deepStrictEqual([new Set(keys).size, keys.slice(2)], [3, [keys[2], keys[2]]])
    })
  })

  it.each([[202, 202, undefined], [500, 202, /status 500/], [202, 400, /incident of the test is still open/]])(
    "resolves the incident of a test after the statuses %i and %i",
    (first, later, error) => {
      let count = 0
      return withService(
        (_, response) => response.writeHead(count++ === 0 ? first : later).end(),
        async (url, seen) => {
          const failure = await send({ type: "pagerduty", url, token: "t" }, notification({ isTest: true }))
          assert.match(failure?.message ?? "", error ?? /^$/)
          assert.deepStrictEqual(eventsOf(seen.slice(0, 2).map(({ body }) => JSON.parse(body))), [
            "trigger emqttd/c/test",
            "resolve emqttd/c/test"
          ])
        }
      )
    }
  )
})
