// Makes a change after its dry run. If the change costs something, a dialog shows the preview first, and shows it again
// if the change has come to delete more while the dialog was open.
import type { ComponentChildren } from "preact"
import type { Preview } from "../../manage/preview/schemas.ts"
import { costsHaveGrown, exceeds, previewLines } from "../../manage/preview/Preview.ts"
import { mayChange, send } from "../state/api.ts"
import { change } from "../state/live.ts"
import { type DialogContent, question } from "./Dialog.tsx"
import { showError } from "./notices.tsx"
import { Paragraph } from "./Text.tsx"

type Words = DialogContent["words"]

export const Costs = ({ of }: { readonly of: Preview | undefined }) => (
  <>
    {previewLines(of).map((line) => (
      <Paragraph key={line} class={`cost ${of?.needs_confirmation ? "bad" : "warn"}`} of={line} most={1_000} />
    ))}
  </>
)

interface Asking {
  readonly words?: Words | ((preview: Preview) => Words) | undefined
  readonly subject?: string | undefined
  /** True if the dialog opens even for a change that costs nothing. */
  readonly isAlwaysAsked?: boolean
  /** So many clients may be disconnected without a question, because the person has just asked for that. */
  readonly expectedDisconnects?: number
  readonly isQuiet?: boolean
  /** It comes before the costs. */
  readonly children?: ComponentChildren
}

interface Steps extends Asking {
  readonly dryRun: (asOf?: string) => Promise<Preview>
  readonly run: (confirmed: Preview) => Promise<unknown>
}

export const deleteAnyway: Words = { verb: "Delete anyway", title: "Delete it anyway?" }
const anyChange: Words = { verb: "Change anyway", title: "Make this change?" }

/** `preview` is that of a dry run which the caller has made already. */
export const withPreview = async (steps: Steps, preview?: Preview, hasGrown = false): Promise<void> => {
  const { children, dryRun, expectedDisconnects = 0, isAlwaysAsked, isQuiet = false, run, subject } = steps
  const { words = anyChange } = steps
  const shown = preview ?? await dryRun()
  const costs = shown.needs_confirmation || shown.silences > 0 || shown.disconnects > expectedDisconnects
  if (!costs && !isAlwaysAsked) return void await run(shown)
  question.set({
    words: typeof words === "function" ? words(shown) : words,
    ...subject !== undefined && { subject },
    manual: "docs/reference/configuration.md#the-preview-of-a-change",
    isDangerous: true,
    isQuiet,
    run: async () => {
      const present = await dryRun(shown.as_of)
      await (exceeds(present, shown.confirm) ? withPreview(steps, present, true) : run(shown))
    },
    children: (
      <div class="wide preview">
        {hasGrown && <p class="cost bad" role="alert">{costsHaveGrown}</p>}
        {children}
        <Costs of={shown} />
      </div>
    )
  })
}

export interface ChangeRequest {
  readonly method: string
  readonly path: string
  readonly body?: object
  /** True if the endpoint takes `as_of` in the place of `confirm`. */
  readonly isDeletion?: boolean
  /** Runs after the change. */
  readonly next?: (response: Response) => unknown
}

const withParameters = (path: string, query: Readonly<Record<string, string | undefined>>): string =>
  Object.entries(query).reduce(
    (all, [name, value]) =>
      value === undefined ? all : `${all}${all.includes("?") ? "&" : "?"}${name}=${encodeURIComponent(value)}`,
    path
  )

/** For an endpoint with the parameter `dry_run`. */
const stepsOf = ({ body, isDeletion, method, next, path }: ChangeRequest): Steps => ({
  dryRun: async (as_of) =>
    (await send<{ preview: Preview }>(method, withParameters(path, { dry_run: "true", as_of }), body ?? {})).preview,
  run: async ({ as_of, confirm }) => {
    const query = isDeletion ? { dry_run: "false", as_of } : { confirm }
    const response = await change(method, withParameters(path, query), body)
    await next?.(response)
  }
})

export const changeWithPreview = (request: ChangeRequest, asking: Asking = {}): Promise<void> =>
  withPreview({ ...stepsOf(request), ...asking })

interface DeleteProps extends Pick<ChangeRequest, "isDeletion" | "path"> {
  /** Gets the number of messages. */
  readonly words: (messages: number) => Words
  readonly subject: string
}

/** A button that counts what it would delete, and then asks. Viewers do not see it. */
export const DeleteAction = ({ subject, words, ...request }: DeleteProps) => {
  const ask = () =>
    changeWithPreview({ method: "DELETE", ...request }, {
      words: ({ deletes }) => words(deletes),
      subject,
      isAlwaysAsked: true
    })
  return mayChange() ? <button onClick={() => ask().catch(showError)}>{words(0).verb}</button> : null
}
