// Keeps the responses on the page up to date. Components name GET requests, and one stream of server-sent events brings
// the responses to all of them (web/dashboard/liveResponses.ts).
// Invariant: there is at most one stream, and none while the page is hidden.
import { useLayoutEffect, useState } from "preact/hooks"
import type { LiveEvent } from "../../manage/web/dashboard/liveResponses.ts"
import { texts } from "../texts.ts"
import { isOpen, messageOf, request, submit } from "./api.ts"
import { Shared } from "./Shared.ts"

export interface Fetched<A> {
  readonly value?: A
  readonly error?: string
  /** The body of a response with an error. */
  readonly refusal?: unknown
  readonly status?: number
  /** The number of the stream that brought this response. Each action of the user begins a new stream. */
  readonly edition?: number
}

type Listener = (response: Fetched<unknown>) => void

/** The age of the data in seconds, and the reason. Undefined while the stream works. */
export const outage = new Shared<{ readonly reason: string; readonly seconds: number } | undefined>(undefined)

const listeners = new Map<Listener, string>()
/** A longer request would not fit into the head of an HTTP request either. */
const longestPath = 16_384
const retryMillis = 2_000
/** The state of the node changes every second, so a silent stream is broken. */
const silenceMillis = 15_000
/** The broker ends the stream of a login by proxy after 15 minutes. A new one before that shows no outage. */
const renewMillis = 600_000

let stream: AbortController | undefined
let timer: number | undefined
let editions = 0
let lastEventAt = performance.now()

/** Begins a new stream after a short delay, so that all changes of one render share one restart. */
const restart = (millis = 10): void => {
  stream?.abort()
  clearTimeout(timer)
  if (listeners.size > 0 && !document.hidden) timer = window.setTimeout(connect, millis)
}
document.addEventListener("visibilitychange", () => restart())

const broken = (reason: string): void => {
  outage.set({ reason, seconds: Math.round((performance.now() - lastEventAt) / 1000) })
  restart(retryMillis)
}

const expectEvent = (): void => {
  clearTimeout(timer)
  timer = window.setTimeout(() => broken(texts.page.unreachable), silenceMillis)
}

const connect = async (): Promise<void> => {
  const { signal } = stream = new AbortController()
  const paths = [...new Set(listeners.values())]
  const edition = ++editions
  const renewAt = performance.now() + renewMillis
  expectEvent()
  let reason: string = texts.page.unreachable
  try {
    const response = await request("POST", "dashboard/live", { body: paths, signal })
    for await (const { body, question, status } of eventsOf(response, () => signal.aborted || expectEvent())) {
      if (signal.aborted) return
      lastEventAt = performance.now()
      if (lastEventAt > renewAt) return restart()
      outage.set(undefined)
      const response = {
        ...status < 300 ? { value: body } : { error: messageOf(body), refusal: body },
        status,
        edition
      }
      for (const [listener, path] of listeners) if (path === paths[question]) listener(response)
    }
  } catch (error) {
    if (!(error instanceof TypeError)) reason = messageOf(error)
  }
  if (!signal.aborted) broken(reason)
}

/** A large event can take long on a slow link, so `onData` reports each part of it. */
async function* eventsOf({ body }: Response, onData: () => void): AsyncIterable<LiveEvent> {
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader()
  for (let rest = "", part = await reader?.read(); part?.done === false; part = await reader?.read()) {
    onData()
    const events = (rest + part.value).split("\n\n")
    rest = events.pop() ?? ""
    for (const event of events) yield JSON.parse(event.slice("data: ".length))
  }
}

/** Calls the function for each new response. `path` is below /api/v1/. A closed endpoint never responds. */
export const useResponses = <A>(path: string, onResponse: (response: Fetched<A>) => void): void =>
  useLayoutEffect(() => {
    if (!isOpen(path)) return
    if (path.length > longestPath) return onResponse({ error: texts.page.noPath })
    const listener: Listener = (response) => onResponse(response as Fetched<A>)
    listeners.set(listener, path)
    restart()
    return () => {
      listeners.delete(listener)
      restart()
    }
  }, [path])

/** Returns the latest response. After a change of the path the former response stays until the new one is there. */
export const useLive = <A>(path: string): Fetched<A> => {
  const [response, setResponse] = useState<Fetched<A>>({})
  useResponses<A>(path, setResponse)
  return response
}

/** Changes something in the broker. The page shows the effect at once. */
export const change = async (method: string, path: string, body?: unknown): Promise<Response> => {
  const response = await submit(method, path, body, texts.page.changeInDoubt)
  restart()
  return response
}
