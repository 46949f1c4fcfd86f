// The frames of the page: a card with a heading, and the card that opens beside a list.
import type { ComponentChildren } from "preact"
import { useLayoutEffect, useRef } from "preact/hooks"
import { numberText } from "../format/numbers.ts"
import { go, route } from "../state/route.ts"
import { useKey } from "../state/useKey.ts"
import { texts } from "../texts.ts"
import { CopyCommand } from "./Copy.tsx"
import { Text } from "./Text.tsx"

interface CardProps {
  readonly title: string
  readonly count?: number | undefined
  /** The command that prints the same data as this card. */
  readonly command?: string
  readonly tools?: ComponentChildren
  readonly children: ComponentChildren
}

export const Card = ({ children, command, count, title, tools }: CardProps) => (
  <section class="card" aria-label={title}>
    <header>
      <h2>{title} {count !== undefined && <span class="count">{numberText(count)}</span>}</h2>
      {command !== undefined && <CopyCommand text={command} />}
      {tools}
    </header>
    {children}
  </section>
)

interface DetailsProps {
  readonly name: string
  readonly close?: () => void
  readonly children: ComponentChildren
}

/** This card takes the focus, and gives it back when it closes. */
export const Details = ({ children, close = () => go(route.value.part), name }: DetailsProps) => {
  const heading = useRef<HTMLHeadingElement>(null)
  useKey("Escape", close)
  useLayoutEffect(() => {
    const opener = document.activeElement instanceof HTMLElement ? document.activeElement : undefined
    // The arrow keys of a tree have to go on working while it is visible.
    if (opener?.role !== "treeitem" || opener.offsetParent === null) heading.current?.focus()
    return () => void setTimeout(() => document.activeElement === document.body && opener?.focus())
  }, [])
  return (
    <section class="card details" aria-label={texts.page.details}>
      <header>
        <h2 ref={heading} tabIndex={-1}>
          <Text of={name || texts.topics.emptyLevel} most={120} isName />
        </h2>
        <button class="plain" onClick={close}>{texts.page.close}</button>
      </header>
      {children}
    </section>
  )
}

/** Leaves out the pairs without a value. */
export const Properties = (
  { of }: { readonly of: ReadonlyArray<readonly [name: string, value: ComponentChildren]> }
) => (
  <dl>
    {of.filter(([, value]) => value || value === 0).map(([name, value]) => (
      <div key={name}>
        <dt>{name}</dt>
        <dd>
          {typeof value === "string"
            ? <Text of={value} most={120} isName />
            : typeof value === "number"
            ? numberText(value)
            : value}
        </dd>
      </div>
    ))}
  </dl>
)
