// Carries out `emqttd ctl dashboard`.
import { Console, Effect } from "effect"
import { ask, type Target } from "./askNode.ts"
import { print, type Told } from "./questions.ts"

/** Prints only the link on stdout, so that another program can open it. */
export const dashboard = (target: Target): Told =>
  Effect.gen(function* () {
    const { expires_at, path, url } = yield* ask(target, (node) => node.dashboard.link())
    const link = { url: target.remote === undefined ? url : target.remote.url + path, expires_at }
    yield* print(target, link, () => [link.url])
    if (!target.json) yield* Console.error("Open this link in a browser. It works once, within ten minutes.")
  })
