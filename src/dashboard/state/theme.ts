// Chooses the light or the dark theme. The page follows the system, until the user chooses the other theme.
import { tryOr } from "../../base/std/errors.ts"
import { Shared } from "./Shared.ts"

const system = matchMedia("(prefers-color-scheme: dark)")
const storageKey = "emqttd-dark"

export const isDark = new Shared(false)

/** Browsers may deny the storage to a page in a frame. */
export const storage = (): Storage | undefined => tryOr(() => localStorage, undefined)

const show = (dark: boolean): void => {
  document.documentElement.dataset["theme"] = dark ? "dark" : "light"
  isDark.set(dark)
}

export const followTheme = (): void => {
  const follow = () => show((storage()?.getItem(storageKey) ?? String(system.matches)) === "true")
  system.addEventListener("change", follow)
  follow()
}

export const switchTheme = (): void => {
  show(!isDark.value)
  if (isDark.value === system.matches) storage()?.removeItem(storageKey)
  else storage()?.setItem(storageKey, String(isDark.value))
}
