// The messages in the queue of a session or a shared group, with buttons that delete them. Only for administrators.
import { useEffect, useMemo, useState } from "preact/hooks"
import { counted } from "../../base/std/text.ts"
import type { QueueDeletion, QueuedMessage, QueuePage } from "../../manage/queues/api.ts"
import { withPart } from "../../manage/queues/deleteInParts.ts"
import { inPath, withQuery } from "../state/api.ts"
import { change } from "../state/live.ts"
import { clientText, tenantFlag } from "../state/tenants.ts"
import { texts } from "../texts.ts"
import { CopyCommand, ctl } from "../widgets/Copy.tsx"
import { Action, question } from "../widgets/Dialog.tsx"
import { Search } from "../widgets/Form.tsx"
import { MessageContent, MessageTable, useMessages } from "../widgets/MessageTable.tsx"
import { showError } from "../widgets/notices.tsx"
import { usePages } from "../widgets/Table.tsx"

const t = {
  filter: "Topic filter, such as commands/#",
  none: "No message waits.",
  noMatch: "No waiting message matches.",
  inFlight: "in flight",
  refresh: "Refresh",
  deleteAll: "Delete all…",
  deleteMatching: "Delete matching…",
  one: { verb: "Delete", title: "Delete this message?", effect: "The broker will not deliver it." },
  many: (messages: number) => ({
    verb: "Delete",
    title: `Delete ${counted(messages, "message")}?`,
    effect: "The broker will not deliver them. Subscriptions stay."
  }),
  stays: (messages: number) =>
    `${counted(messages, "message")} in flight cannot be deleted while the client is connected.`,
  unlisted: (messages: number) => `Not listed: ${counted(messages, "message")}, such as expired ones that still count.`,
  gone: "No such message waits any more.",
  notFound: "The message was not found. If it is still in the list, its queue has moved: delete it again there."
} as const

/** The list loads again after this pause in ms, or after four times as long as it took. */
const pauseMillis = 2_000

const manual = "docs/guides/dashboard.md#see-what-waits"

type Choice = { readonly id: string } | { readonly filter: string } | { readonly all: "true" }

/** The result has at least one message. A long queue takes several requests. */
const remove = async (
  path: string,
  choice: Choice & Pick<Props, "tenant">,
  dry_run: "true" | "false",
  asOf?: string
): Promise<QueueDeletion> => {
  let sum: QueueDeletion | undefined
  do {
    const query = { ...choice, dry_run, after: sum?.next ?? undefined, as_of: asOf ?? sum?.preview?.as_of }
    sum = withPart(sum, await (await change("DELETE", withQuery(path, query))).json())
    if (sum.missing?.length) throw new Error(texts.page.missing(sum.missing.map(({ node }) => node)))
  } while (sum.next !== null)
  if (sum.messages > 0) return sum
  throw new Error(sum.in_flight > 0 ? t.stays(sum.in_flight) : "id" in choice ? t.notFound : t.gone)
}

interface Props {
  readonly of: "sessions" | "groups"
  /** The client id, or the filter of the group. */
  readonly name: string
  readonly tenant?: string | undefined
}

export const Queue = ({ name, of, tenant }: Props) => {
  const subject = clientText({ id: name, tenant })
  const path = `queues/${of}/${inPath(name)}`
  const [filter, setFilter] = useState("")
  const [edition, setEdition] = useState({})
  const pages = usePages(`${path} ${filter}`)
  const pathAfter = (after?: string) => withQuery(path, { filter: filter || undefined, tenant, limit: 20, after })
  const [round, setRound] = useState({})
  const askedAt = useMemo(() => performance.now(), [pathAfter(pages.after), edition, round])
  const loaded = useMessages<QueuePage>(pathAfter, pages, askedAt)
  useEffect(() => {
    if (loaded.value === undefined && loaded.error === undefined) return
    const again = () => document.hidden ? timer = setTimeout(again, pauseMillis) : setRound({})
    let timer = setTimeout(again, Math.max(pauseMillis, 4 * (performance.now() - askedAt)))
    return () => clearTimeout(timer)
  }, [loaded])
  // The rows keep their places under the pointer until the user does something.
  const response = { ...loaded, edition: useMemo(() => askedAt, [pathAfter(pages.after), edition]) }
  const { messages = [], next, total = 0 } = loaded.value ?? {}
  const unlisted = filter === "" && pages.after === undefined && next === null ? total - messages.length : 0
  const refresh = () => {
    pages.turn([])
    setEdition({})
  }
  const askToDelete = async () => {
    const choice = filter === "" ? { all: "true", tenant } as const : { filter, tenant }
    const { messages: count, preview } = await remove(path, choice, "true")
    question.set({
      words: t.many(count),
      subject: filter === "" ? subject : `${subject} · ${filter}`,
      isDangerous: true,
      run: () => remove(path, choice, "false", preview?.as_of).finally(refresh)
    })
  }
  const deleteButton = (message: QueuedMessage) => (
    <Action
      words={t.one}
      subject={message.topic}
      manual={manual}
      isDangerous
      run={() => remove(path, { id: message.id, tenant }, "false").finally(() => setEdition({}))}
    >
      <div class="wide">
        <MessageContent of={message} />
      </div>
    </Action>
  )
  return (
    <>
      <Search label={t.filter} onSearch={setFilter} />
      <div class="row bar">
        <span>
          <button onClick={refresh}>{t.refresh}</button>
        </span>
        <CopyCommand
          text={ctl("queues", "show", ...tenantFlag(tenant), ...of === "groups" ? [`--group=${name}`] : ["--", name])}
        />
        <button onClick={() => askToDelete().catch(showError)}>{filter === "" ? t.deleteAll : t.deleteMatching}</button>
      </div>
      <MessageTable
        response={response}
        pages={pages}
        empty={filter === "" ? t.none : t.noMatch}
        keyOf={(row) => row.id}
        timeOf={(row) => row.received_at}
        qosOf={(row) => row.in_flight ? `${row.qos} · ${t.inFlight}` : row.qos}
        actions={deleteButton}
      />
      {unlisted > 0 && <footer>{t.unlisted(unlisted)}</footer>}
    </>
  )
}
