// Chooses one of the stored certificates, keys or revocation lists for a setting, or uploads a new one.
import { useRef, useState } from "preact/hooks"
import type { FilesList, ListedFile } from "../../manage/files/api.ts"
import { withMarks } from "../format/names.ts"
import { bytesText } from "../format/numbers.ts"
import { toBase64 } from "../format/payload.ts"
import { messageOf, RequestRefused } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Paragraph, Text, Time } from "../widgets/Text.tsx"
import type { ControlProps } from "./ControlProps.ts"

const t = texts.files

/** The content that the file of a setting must have, by the key of the setting. */
const pemContents: ReadonlyMap<string, ListedFile["contains"][number]> = new Map([
  ["certificate", "certificate"],
  ["ca", "certificate"],
  ["key", "private_key"],
  ["crl", "revocation_list"]
])

/** This file has the key with which the broker signs its certificates. */
export const isOwnCa = ({ name }: ListedFile): boolean => /^emqttd-(?:client-)?authority-/.test(name)

/** The broker takes a little less. This limit keeps the page from reading a file that was chosen by mistake. */
const maxBytes = 8 * 2 ** 20

export const upload = async (file: File, passphrase?: string): Promise<ListedFile> => {
  if (file.size > maxBytes) throw new Error(t.tooLarge(bytesText(file.size)))
  const content = toBase64(new Uint8Array(await file.arrayBuffer()))
  return (await change("POST", "files", { name: file.name, content, encoding: "base64", passphrase })).json()
}

export const PemFile = ({ declaration: { key }, enter, entry, ties }: ControlProps & { readonly entry: string }) => {
  const chooser = useRef<HTMLInputElement>(null)
  const [error, setError] = useState<string>()
  const [locked, setLocked] = useState<File>()
  const secret = useRef<HTMLInputElement>(null)
  const files = useLive<FilesList>("files").value?.files ?? []
  const wanted = pemContents.get(key)
  const offered = key === "certificate" || key === "key" ? files.filter((file) => !isOwnCa(file)) : files
  const fitting = offered.filter(({ contains }) =>
    wanted === undefined ? !contains.includes("schema") : contains.includes(wanted)
  )
  const certificate = key === "key" ? undefined : files.find(({ name }) => name === entry)?.certificate
  /** The key follows its certificate. */
  const select = (name: string, file = files.find((one) => one.name === name)) => {
    const id = key === "certificate" ? file?.certificate?.key_id : undefined
    const partner = id && [file, ...offered].find((one) => one?.key_id === id)
    enter(name, partner ? { key: partner.name } : {})
  }
  const send = (file: File, passphrase?: string) => {
    setError(undefined)
    upload(file, passphrase).then((stored) => {
      setLocked(undefined)
      select(stored.name, stored)
    }, (thrown) => {
      const isLocked = thrown instanceof RequestRefused && thrown.code === "needs_passphrase"
      setLocked(isLocked ? file : undefined)
      if (!isLocked || passphrase !== undefined) setError(messageOf(thrown))
    })
  }
  const unlock = (event: Event) => {
    // The field is within the form of the setting, which must not be sent yet.
    event.preventDefault()
    if (locked !== undefined) send(locked, secret.current?.value)
  }
  const choose = (input: HTMLInputElement) => {
    const file = input.files?.[0]
    if (file !== undefined) send(file)
    // The browser would not report the same file again.
    input.value = ""
  }
  return (
    <>
      <div class="with-button">
        <select {...ties} value={entry} onChange={(event) => select(event.currentTarget.value)}>
          {[...new Set(["", ...fitting.map(({ name }) => name), entry])].map((name) => (
            <option key={name} value={name}>{withMarks(name) || texts.editor.noChoice}</option>
          ))}
        </select>
        <button type="button" aria-describedby={ties["aria-labelledby"]} onClick={() => chooser.current?.click()}>
          {t.upload}
        </button>
        <input ref={chooser} type="file" name={key} hidden onChange={(event) => choose(event.currentTarget)} />
      </div>
      {locked && (
        <div class="with-button">
          <input
            ref={secret}
            type="password"
            autocomplete="off"
            aria-label={t.passphrase}
            placeholder={t.passphrase}
            onKeyDown={(event) => event.key === "Enter" && unlock(event)}
          />
          <button type="button" onClick={unlock}>{t.unlock}</button>
        </div>
      )}
      {error !== undefined && <Paragraph class="help error" role="alert" of={error} />}
      {certificate && (
        <p class="help">
          <Text of={t.isFor(certificate.names.join(", ") || certificate.subject)} />{" "}
          <Time at={certificate.expires_at} />.
        </p>
      )}
    </>
  )
}
