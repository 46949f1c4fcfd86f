// Asks an administrator whether the broker shall use the users or the access rules of its store, and says who gets in
// then. The broker never decides this by itself, because it changes who may connect and what clients may do.
import type { Activation, Subject } from "../../manage/activation/api.ts"
import type { ConfigChange, ConfigChanged } from "../../manage/config/api.ts"
import type { Reloaded } from "../../manage/node/api.ts"
import { ask, isOpen, mayChange, messageOf } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Command } from "../widgets/Copy.tsx"
import { question } from "../widgets/Dialog.tsx"
import { showError, tell } from "../widgets/notices.tsx"
import { Text } from "../widgets/Text.tsx"
import { Costs } from "../widgets/withPreview.tsx"

const t = texts.activation

const send = async (wanted: ConfigChange): Promise<ConfigChanged> => (await change("PATCH", "config", wanted)).json()

const store = async (activation: Activation): Promise<void> => {
  const faults = (await send(activation.change)).nodes.flatMap(({ faults, node }) =>
    faults.map((one) => `${node}: ${one}`)
  )
  tell(faults.length === 0 ? texts.page.done : t.notEverywhere(faults.join("; ")))
}

/** The administrator has changed the location that sets the key. */
const reload = async (subject: Subject): Promise<void> => {
  const { faults }: Reloaded = await (await change("POST", "reload")).json()
  if (faults.length > 0) throw new Error(faults.join(" "))
  if (!(await ask<Activation>(`activation/${subject}`)).active) throw new Error(t[subject].inactive)
}

const confirm = async (subject: Subject, activation: Activation, next?: () => Promise<void>): Promise<void> => {
  const { consequences, obstacle, toml } = activation
  const foreseen = obstacle === undefined ? await send({ ...activation.change, dry_run: true }) : undefined
  question.set({
    manual: "docs/concepts/security.md#users-accounts-and-api-keys",
    words: { title: t[subject].question, verb: obstacle === undefined ? t.turnOn : t.reload },
    isQuiet: obstacle === undefined,
    run: () => (obstacle === undefined ? store(activation) : reload(subject)).then(next),
    children: (
      <div class="wide activation">
        <ul>
          {consequences.map((line) => (
            <li key={line}>
              <Text of={line} most={1_000} />
            </li>
          ))}
        </ul>
        <Costs of={foreseen?.preview} />
        {obstacle !== undefined && (
          <>
            <p class="note warn">{obstacle}</p>
            <Command text={toml.trimEnd()} />
          </>
        )}
      </div>
    )
  })
}

/** Runs after a user or an access rule was added. It asks nothing if the broker uses them already. */
export const offerActivation = async (subject: Subject, tenant?: string): Promise<void> => {
  if (!isOpen(`activation/${subject}`)) return
  try {
    const activation = await ask<Activation>(`activation/${subject}`)
    if (!activation.active && !(tenant !== undefined && activation.active_for_tenants)) {
      await confirm(subject, activation)
    }
  } catch (error) {
    throw new Error(t.addedOnly(messageOf(error)), { cause: error })
  }
}

/** Makes a change that needs the access rules of the store. If the broker does not ask them yet, a question comes first. */
export const withAccessRules = async (run: () => Promise<void>): Promise<void> => {
  const activation = await ask<Activation>("activation/rules")
  await (activation.active ? run() : confirm("rules", activation, run))
}

/** A dialog must not have the button, because its question would replace that dialog. */
export const InactiveNote = ({ isInDialog, subject }: { readonly subject: Subject; readonly isInDialog?: boolean }) => {
  const activation = useLive<Activation>(`activation/${subject}`).value
  return activation === undefined || activation.active ? null : (
    <p class="note warn">
      {t[subject].inactive} {mayChange() && !isInDialog && (
        <button onClick={() => confirm(subject, activation).catch(showError)}>{t[subject].button}</button>
      )}
    </p>
  )
}
