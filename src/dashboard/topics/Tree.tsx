// The topic tree. Each open branch asks the broker for its own level, so the page never has all topics. The tree is one
// stop for Tab, and the arrow keys move within it.
import { useLayoutEffect, useRef, useState } from "preact/hooks"
import type { Branch, Branches } from "../../manage/topicTree/api.ts"
import { sparkplugTopic } from "../../mqtt/sparkplug/sparkplugTopic.ts"
import { hasWildcard, isSystemTopic, validateTopicFilter } from "../../mqtt/Topic.ts"
import { numberText, timeText } from "../format/numbers.ts"
import { mayUse, withQuery } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Alert } from "../widgets/notices.tsx"
import { Preview } from "../widgets/Payload.tsx"
import { MissingNodes } from "../widgets/Table.tsx"
import { Text } from "../widgets/Text.tsx"
import { openTopic } from "./address.ts"
import { Age } from "./Age.tsx"
import { deleteRetained } from "./deleteRetained.ts"

const t = texts.topics

/** Each open branch is a request of the event stream. Above this limit the oldest branch closes. */
const maxOpen = 36

interface TreeState {
  readonly current: string | undefined
  readonly open: ReadonlyArray<string>
  readonly toggle: (topic: string) => void
}

const ancestorsOf = (topic: string): ReadonlyArray<string> =>
  topic.split("/", maxOpen).slice(0, -1).map((_, at, levels) => levels.slice(0, at + 1).join("/"))

const itemsOf = (tree: Element | null) => [...tree?.querySelectorAll<HTMLElement>("[role=treeitem]") ?? []]

const whyEmpty = (search: string): string => {
  if (!hasWildcard(search)) return search === "" ? t.none : t.noMatch
  return validateTopicFilter(search) ? t.noFilterMatch : t.badFilter
}

const previewOf = (topic: string, preview: string): string =>
  preview !== "" && sparkplugTopic(topic) ? texts.payload.kinds.sparkplug : preview

export const Tree = ({ current, search }: { readonly search: string; readonly current: string | undefined }) => {
  const loose = search === "" || hasWildcard(search) ? undefined : "true"
  const { error, value } = useLive<Branches>(withQuery("topics/tree", { search, loose }))
  const [open, setOpen] = useState(() => ancestorsOf(current ?? ""))
  /** The branch that was opened last. */
  const branch = open.at(-1)
  const tree = useRef<HTMLUListElement>(null)
  const toggle = (topic: string) => {
    const path = [...ancestorsOf(topic), topic]
    setOpen(
      open.includes(topic)
        ? open.filter((one) => one !== topic)
        : [...open.filter((one) => !path.includes(one)), ...path].slice(-maxOpen)
    )
  }
  useLayoutEffect(() => {
    if (!tree.current?.querySelector("[tabindex='0']")) itemsOf(tree.current)[0]?.setAttribute("tabindex", "0")
  })
  if (error !== undefined) return <Alert of={error} />
  if (value === undefined) return <p class="empty" aria-busy>{texts.page.loading}</p>
  return (
    <>
      <MissingNodes of={value.missing} />
      {value.left_out > 0 && <p class="note warn">{t.leftOut(value.left_out)}</p>}
      {value.streams_unread && <p class="note">{t.streamsUnread}</p>}
      {value.total === 0 ? <p class="empty">{whyEmpty(search)}</p> : (
        <ul
          ref={tree}
          role="tree"
          aria-label={t.tree}
          onKeyDown={moveFocus}
          onFocusIn={({ target }) => itemsOf(tree.current).forEach((item) => item.tabIndex = item === target ? 0 : -1)}
        >
          <Items of={value} skipped={0} state={{ current, open, toggle }} />
        </ul>
      )}
      <footer>
        <span>{t.hint}</span>
        {branch !== undefined && mayUse("DELETE", "retained") && !isSystemTopic(branch) && (
          <button
            class="link"
            onClick={() => deleteRetained({ filter: `${branch}/#` })}
          >
            <Text of={texts.retained.inBranch(branch)} most={100} />
          </button>
        )}
      </footer>
    </>
  )
}

const moveFocus = (event: KeyboardEvent): void => {
  const items = itemsOf(event.currentTarget as Element)
  const at = items.findIndex((item) => item === event.target)
  const targets: Readonly<Record<string, HTMLElement | null | undefined>> = {
    ArrowDown: items[at + 1],
    ArrowUp: items[at - 1],
    ArrowRight: itemsOf(items[at] ?? null)[0],
    ArrowLeft: items[at]?.parentElement?.closest<HTMLElement>("[role=treeitem]"),
    Home: items[0],
    End: items.at(-1)
  }
  if (event.defaultPrevented || !(event.key in targets)) return
  event.preventDefault()
  targets[event.key]?.focus({ preventScroll: true })
  targets[event.key]?.firstElementChild?.scrollIntoView({ block: "nearest" })
}

/** `skipped` is the length of the prefix that all these topics share. */
const Items = (
  { of, skipped, state }: { readonly of: Branches; readonly skipped: number; readonly state: TreeState }
) => (
  <>
    {of.branches.map((branch) => (
      <Item key={branch.topic} branch={branch} name={branch.topic.slice(skipped)} state={state} />
    ))}
    {of.total > of.branches.length && <Remark text={t.more(of.total - of.branches.length)} />}
  </>
)

const Remark = ({ text }: { readonly text: string }) => (
  <li role="treeitem" tabIndex={-1} aria-disabled>
    <div class="branch quiet">
      <span class="arrow" />
      <Text of={text} />
    </div>
  </li>
)

const Level = ({ parent, state }: { readonly parent: string; readonly state: TreeState }) => {
  const { error, value } = useLive<Branches>(withQuery("topics/tree", { parent }))
  return (
    <ul role="group">
      {value
        ? <Items of={value} skipped={parent.length + 1} state={state} />
        : <Remark text={error ?? texts.page.loading} />}
    </ul>
  )
}

const Item = (
  { branch, name, state }: { readonly branch: Branch; readonly name: string; readonly state: TreeState }
) => {
  const { children, last_at, messages_per_second, preview, retained, retained_preview, topic } = branch
  const isOpen = children > 0 && state.open.includes(topic)
  const firstSeen = useRef(last_at)
  const choose = () => {
    if (children > 0) state.toggle(topic)
    if (children === 0 || retained || preview !== null) openTopic(topic)
  }
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.target !== event.currentTarget) return
    if (event.key === "Enter" || event.key === " ") choose()
    else if (children > 0 && event.key === (isOpen ? "ArrowLeft" : "ArrowRight")) state.toggle(topic)
    else return
    event.preventDefault()
  }
  return (
    <li
      role="treeitem"
      tabIndex={-1}
      aria-expanded={children > 0 ? isOpen : undefined}
      aria-selected={topic === state.current}
      onKeyDown={onKeyDown}
    >
      <div class="branch" onClick={choose}>
        <span class="arrow" />
        <span class="level">{name === "" ? <i>{t.emptyLevel}</i> : <Text of={name} most={60} isName />}</span>
        {children > 0 && <span class="count">{numberText(children)}{!branch.children_exact && "+"}</span>}
        <code aria-hidden>
          {preview !== null && <Preview of={previewOf(topic, preview)} isCut={preview.endsWith("…")} />}
        </code>
        {retained && (
          <span class="count">
            {t.isRetained}
            {retained_preview !== undefined && <Text of={`: ${previewOf(topic, retained_preview)}`} most={24} />}
          </span>
        )}
        <span class="rate quiet" aria-hidden>
          {messages_per_second > 0
            ? t.rate(numberText(messages_per_second))
            : last_at !== null && <Age at={last_at} recent={timeText(last_at)} />}
        </span>
        {/* A new key starts the animation again. */}
        <span key={last_at} class={last_at === firstSeen.current ? "pulse" : "pulse glow"} />
      </div>
      {isOpen && <Level parent={topic} state={state} />}
    </li>
  )
}
