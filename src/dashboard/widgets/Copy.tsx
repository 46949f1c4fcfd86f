// Buttons that put a command into the clipboard.
import type { ComponentChildren } from "preact"
import { commandText } from "../format/names.ts"
import { texts } from "../texts.ts"
import { showError, tell } from "./notices.tsx"
import { Code } from "./Text.tsx"

const copy = async (text: string): Promise<void> => {
  try {
    await navigator.clipboard.writeText(text)
  } catch {
    // Pages without HTTPS and pages in frames can only use the older way to copy.
    const fill = (event: ClipboardEvent) => {
      event.clipboardData?.setData("text/plain", text)
      event.preventDefault()
    }
    document.addEventListener("copy", fill)
    const isCopied = document.execCommand("copy")
    document.removeEventListener("copy", fill)
    if (!isCopied) throw new Error(texts.page.notCopied)
  }
  tell(texts.page.copied)
}

interface CommandProps {
  readonly text: string
  /** They show the text in another way, such as with colours. */
  readonly children?: ComponentChildren
  readonly onCopy?: () => void
}

export const Command = ({ children, onCopy, text }: CommandProps) => (
  <div class="command" onCopy={onCopy}>
    {children ?? <Code of={text} most={Infinity} lines />}
    <button type="button" onClick={() => copy(text).then(onCopy, showError)}>{texts.page.copy}</button>
  </div>
)

export const ctl = (...words: ReadonlyArray<string>): string => commandText(["emqttd", "ctl", ...words])

export const curl = (path: string): string =>
  commandText(["curl", "-u", "KEY:SECRET", new URL(`api/v1/${path}`, location.href).href])

export const CopyCommand = ({ text }: { readonly text: string }) => (
  <button
    class="plain wide-only"
    title={text}
    onClick={() => copy(text).catch(showError)}
  >
    {texts.page.copyCommand}
  </button>
)

/** Makes a flag of each entry that has a value. */
export const flagsOf = (all: object): ReadonlyArray<string> =>
  Object.entries(all).flatMap(([name, value]) => value ? [`--${name}=${value}`] : [])
