// Makes a change of the stored settings, and shows its effect on each node before and after. A change that closes or
// costs something needs a confirmation, which names what the dry run has found.
import type { ConfigChange, ConfigChanged, NodeOutcome } from "../../manage/config/api.ts"
import type { Preview } from "../../manage/preview/schemas.ts"
import { previewLines, previewOfNodes } from "../../manage/preview/Preview.ts"
import { send } from "../state/api.ts"
import { isInUse } from "../state/inUse.ts"
import { change } from "../state/live.ts"
import { route } from "../state/route.ts"
import { Shared, useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import type { DialogContent } from "../widgets/Dialog.tsx"
import { Badge, showError, type Tone } from "../widgets/notices.tsx"
import { Name, Paragraph, Text } from "../widgets/Text.tsx"
import { Costs, withPreview } from "../widgets/withPreview.tsx"
import { renewForms } from "./basis.tsx"
import { Differences } from "./Differences.tsx"

const t = texts.outcome

const saved = new Shared<(ConfigChanged & { readonly undone: ConfigChange["undo"] }) | undefined>(undefined)
let savedAt = ""
route.listeners.add(() => location.hash !== savedAt && saved.set(undefined))

export type Confirmation = Pick<DialogContent, "words" | "subject">

interface Saving {
  /** Runs when the change is stored. It may open another part, which then shows the outcome. */
  readonly onSaved?: () => unknown
  /** The question for a change that always needs a confirmation. */
  readonly asks?: Confirmation | undefined
  /** The number of the revision, if `undo` names it by its id. */
  readonly undone?: number
}

const previewIn = ({ nodes, preview }: ConfigChanged): Preview => preview ?? previewOfNodes(nodes)

export const saveChange = async (wanted: ConfigChange, { asks, onSaved, undone }: Saving): Promise<void> => {
  const first = await send<ConfigChanged>("PATCH", "config", { ...wanted, dry_run: true })
  const request = { revision: first.revision, ...wanted }
  await withPreview({
    ...asks ?? { words: t.confirm },
    isAlwaysAsked: asks !== undefined ||
      first.nodes.some(({ closes, state }) => closes.length > 0 || state === "failed"),
    isQuiet: true,
    dryRun: async () => previewIn(await send<ConfigChanged>("PATCH", "config", { ...request, dry_run: true })),
    run: async ({ confirm }) => {
      const outcome: ConfigChanged = await (await change("PATCH", "config", { ...request, confirm })).json()
      await onSaved?.()
      savedAt = location.hash
      saved.set({ ...outcome, undone: undone ?? wanted.undo })
      scrollTo(0, 0)
    },
    children: (
      <>
        {(wanted.restore ?? wanted.undo) !== undefined && <Differences of={first.difference} />}
        <Effects of={{ ...first, preview: undefined }} />
      </>
    )
  }, previewIn(first))
}

const tones: Readonly<Record<NodeOutcome["state"], Tone>> = {
  applied: "good",
  would_apply: "good",
  failed: "bad",
  pending: "warn",
  ignored: "idle"
}

export const Effects = ({ of: { dry_run, nodes, preview, warnings } }: { readonly of: ConfigChanged }) => (
  <ul class="effects">
    {nodes.map((outcome) => {
      const { closes, effects, faults, need_restart, node, state } = outcome
      const restart = need_restart.length === 0 ? [] : [t.needRestart(need_restart)]
      const lines = [...effects, ...restart, ...faults]
      return (
        <li key={node}>
          {(nodes.length > 1 || state !== "would_apply") && (
            <p class="row">
              {(nodes.length > 1 || isInUse("cluster")) && (
                <b>
                  <Name of={node} />
                </b>
              )}
              {state !== "would_apply" && <Badge tone={tones[state]}>{t.states[state]}</Badge>}
            </p>
          )}
          {(lines.length === 0 && dry_run && !outcome.costs?.some(({ count }) => count > 0)
            ? [t.noEffect]
            : lines).map((line) => (
              <Paragraph
                key={line}
                class={`effect ${closes.length > 0 || restart.includes(line) ? "warn" : tones[state]}`}
                of={line}
              />
            ))}
        </li>
      )
    })}
    {previewLines(preview).length > 0 && (
      <li class="preview">
        <Costs of={preview} />
      </li>
    )}
    {warnings.map((warning) => (
      <li key={warning} class="effect warn">
        <Text of={warning} />
      </li>
    ))}
  </ul>
)

const toneOf = ({ nodes, preview }: ConfigChanged): Tone =>
  nodes.some(({ state }) => state === "failed") ? "bad" : preview?.needs_confirmation ? "warn" : "good"

/** Shows the outcome of the last change, until the user goes elsewhere. */
export const Saved = () => {
  const outcome = useShared(saved)
  const undo = (revision: number) => saveChange({ undo: revision }, { onSaved: renewForms }).catch(showError)
  const tools = (
    <>
      {outcome && outcome.undone === undefined && outcome.difference.length > 0 && (
        <button onClick={() => undo(outcome.revision)}>{t.undo}</button>
      )}
      <button class="plain" onClick={() => saved.set(undefined)}>{texts.page.close}</button>
    </>
  )
  return (
    <div class={`saved ${outcome === undefined ? "good" : toneOf(outcome)}`} role="status">
      {outcome && (
        <Card
          title={outcome.difference.length === 0
            ? t.same
            : outcome.undone !== undefined
            ? t.undone(outcome.undone, outcome.revision)
            : t.saved(outcome.revision)}
          tools={tools}
        >
          <Effects of={outcome} />
        </Card>
      )}
    </div>
  )
}
