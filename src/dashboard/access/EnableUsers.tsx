// Leads an administrator through the change of settings that lets the built-in users log in. The broker never makes
// this change by itself, because it opens the listeners to other machines.
import type { Reloaded } from "../../manage/node/api.ts"
import { loadLogin, login, mayChange } from "../state/api.ts"
import { change } from "../state/live.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Command } from "../widgets/Copy.tsx"
import { question } from "../widgets/Dialog.tsx"

const t = texts.users

const reload = async (): Promise<void> => {
  const { faults }: Reloaded = await (await change("POST", "reload")).json()
  await loadLogin()
  if (faults.length > 0) throw new Error(faults.join(" "))
  if (login.value?.asks_users === false) throw new Error(t.stillNotAsked)
}

/** Does nothing if the broker checks the users already. */
export const askToEnableUsers = (): void => {
  if (login.value?.asks_users !== false) return
  const { authenticators, settings_file } = login.value
  const links = ["users", ...authenticators].map((name) => `"${name}"`).join(", ")
  question.set({
    words: t.enable,
    run: reload,
    children: (
      <div class="wide">
        <p>{settings_file === null ? t.createFile : t.editFile(settings_file)}</p>
        <Command text={`[authentication]\nlinks = [${links}]`} />
      </div>
    )
  })
}

export const EnableUsers = () =>
  useShared(login)?.asks_users !== false ? null : (
    <p class="note warn">
      {t.notAsked} {mayChange() && <button onClick={askToEnableUsers}>{t.enable.title}</button>}
    </p>
  )
