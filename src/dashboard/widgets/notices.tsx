// The ways in which the page reports a state, an error or a success. Each has a word and a shape beside its colour.
import type { ComponentChildren } from "preact"
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks"
import { messageOf } from "../state/api.ts"
import { Shared, useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Paragraph } from "./Text.tsx"

export type Tone = "good" | "warn" | "bad" | "idle"

export const Badge = ({ children, tone }: { readonly tone: Tone; readonly children: ComponentChildren }) => (
  <span class={`badge ${tone}`}>{children}</span>
)

export const Alert = ({ of }: { readonly of: string | undefined }) =>
  of === undefined ? null : <Paragraph class="note bad" role="alert" of={of} />

const userEvents = ["keydown", "pointerdown", "wheel"]

/**
 * Scrolls the outcome of an action into view when it appears. The action's other effects can arrive later and push it
 * out again, so it stays in view until the user does something.
 */
export const InView = ({ children, ...rest }: { readonly class?: string; readonly children?: ComponentChildren }) => {
  const box = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => {
    const show = () => box.current?.scrollIntoView({ block: "nearest" })
    const layout = new ResizeObserver(show)
    const release = () => {
      layout.disconnect()
      for (const type of userEvents) removeEventListener(type, release, true)
    }
    show()
    layout.observe(document.body)
    for (const type of userEvents) addEventListener(type, release, { capture: true, passive: true })
    return release
  }, [])
  return <div ref={box} class={`in-view ${rest.class ?? ""}`}>{children}</div>
}

/** Counts the seconds of a request that takes long. `most` is its time limit. */
export const Waiting = ({ most }: { readonly most?: number | undefined }) => {
  const [seconds, setSeconds] = useState(0)
  useEffect(() => {
    const begun = performance.now()
    const timer = setInterval(() => setSeconds(Math.round((performance.now() - begun) / 1000)), 1000)
    return () => clearInterval(timer)
  }, [])
  return seconds < 3 ? null : <p class="note" role="timer">{texts.page.waiting(seconds, most)}</p>
}

const toast = new Shared<{ readonly text: string } | undefined>(undefined)

export const tell = (text: string): void => toast.set({ text })

/** Reports the errors of buttons that have no form. */
export const showError = (error: unknown): void => tell(messageOf(error))

export const Toast = () => {
  const shown = useShared(toast)
  useEffect(() => {
    const timer = setTimeout(() => toast.set(undefined), 6_000)
    return () => clearTimeout(timer)
  }, [shown])
  return (
    <div role="status">
      {shown && <Paragraph class="toast" of={shown.text} />}
    </div>
  )
}
