// Shows a payload in the format that it seems to have, and says if it is cut. JSON becomes elements, and only bytes
// with the signature of PNG, JPEG or WebP become an image.
import type { ComponentChildren } from "preact"
import { useMemo, useState } from "preact/hooks"
import { bytesText } from "../format/numbers.ts"
import { type Content, contentOf, leadingFields, toBase64 } from "../format/payload.ts"
import { texts } from "../texts.ts"
import { showError } from "./notices.tsx"
import { Paragraph, Text } from "./Text.tsx"

const t = texts.payload

type Bytes = Uint8Array<ArrayBuffer>

/** Gets a plain value with its path, and the way in which it is shown. It may put a button around that. */
export type ShowField = (path: ReadonlyArray<string>, value: unknown, shown: ComponentChildren) => ComponentChildren

const asItIs: ShowField = (_path, _value, shown) => shown

interface Props {
  readonly start: Bytes
  readonly size: number
  readonly loadAll: () => Promise<Bytes>
  readonly read?: (bytes: Bytes, isCut: boolean) => Content
  readonly showField?: ShowField
}

/** A larger payload can only be downloaded. */
const maxShown = 1024 * 1024
/** A longer JSON text is not folded. */
const maxFolded = 65_536

export const save = (name: string, content: Blob | Bytes | string): void => {
  const link = document.createElement("a")
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}

export const Payload = ({ loadAll, read = contentOf, showField = asItIs, size, start }: Props) => {
  const [loaded, setLoaded] = useState<{ readonly start: Bytes; readonly all: Bytes }>()
  const bytes = loaded?.start === start ? loaded.all : start
  const isCut = bytes.length < size
  const content = useMemo(() => read(bytes, isCut), [bytes])
  const image = useMemo(() => content.kind === "image" && !isCut && `data:${content.type};base64,${toBase64(bytes)}`, [
    bytes
  ])
  const whole = async () => isCut ? await loadAll() : bytes
  const { format, notAs } = content.kind === "sparkplug" ? {} : content
  const isPart = isCut && format === undefined
  const view = () => {
    // oxlint-disable-next-line react/forbid-dom-props -- the type is one of ours, and the rest is base64
    if (image !== false) return <img src={image} alt={t.kinds.image} />
    if ("value" in content && (format ? content.text.length : size) <= maxFolded) {
      return <Json value={content.value} showField={showField} />
    }
    const text = <Text of={content.text} most={Infinity} lines />
    return !isPart && (content.kind === "number" || content.kind === "text") ? showField([], content.text, text) : text
  }
  return (
    <div class="payload">
      <div class={`content ${content.kind}-content`} tabIndex={0}>{view()}</div>
      <div class="row quiet">
        <span>
          {format ?? t.kinds[content.kind]} ·{" "}
          {isPart ? t.cut(bytesText(bytes.length), bytesText(size)) : bytesText(size)}
        </span>
        {isPart && size <= maxShown && (
          <button
            class="plain"
            onClick={() => whole().then((all) => setLoaded({ start, all }), showError)}
          >
            {t.showAll}
          </button>
        )}
        <button class="plain" onClick={() => whole().then((all) => save("payload.bin", all), showError)}>
          {t.download}
        </button>
      </div>
      {notAs && <Paragraph class="note warn" of={t.notAs(notAs.format, notAs.error)} />}
    </div>
  )
}

interface JsonProps {
  readonly name?: string
  readonly value: unknown
  readonly path?: ReadonlyArray<string>
  readonly isFolded?: boolean
  readonly showField?: ShowField
}

export const Json = ({ isFolded = false, name, path = [], showField = asItIs, value }: JsonProps) => {
  const [isOpen, setOpen] = useState(!isFolded && path.length < 2)
  const label = name !== undefined && (
    <span class="quiet">
      <Text of={name} />
      {": "}
    </span>
  )
  if (typeof value !== "object" || value === null) {
    const shown = (
      <>
        {label}
        <span class={`json-${typeof value === "bigint" ? "number" : typeof value}`}>
          <Text of={typeof value === "string" ? `"${value}"` : String(value)} most={Infinity} />
        </span>
      </>
    )
    return <div>{showField(path, value, shown)}</div>
  }
  const entries = Object.entries(value)
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        {label}
        <span class="quiet">{Array.isArray(value) ? t.list(entries.length) : t.object(entries.length)}</span>
      </summary>
      {isOpen &&
        entries.map(([key, inner]) => (
          <Json key={key} name={key} value={inner} path={[...path, key]} showField={showField} />
        ))}
    </details>
  )
}

interface PreviewProps {
  readonly of: string
  /** True if the text is only the start of the payload. */
  readonly isCut?: boolean
  /** The length of a text that is not JSON. */
  readonly most?: number
}

/** A payload in one line. JSON is shown as its first fields. */
export const Preview = ({ isCut = false, most = 400, of }: PreviewProps) => {
  const found = useMemo(() => leadingFields(of, isCut), [of, isCut])
  if (found === undefined) return <Text of={of.replace(/[\t\r\n]\s*/g, " ")} most={most} />
  return (
    <span class="json-fields">
      {found.fields.map(({ isString, name, text }, at) => (
        <span key={at}>
          <span class="quiet">
            <Text of={name} most={40} lines />
          </span>{" "}
          <span class={isString ? "json-string" : "json-number"}>
            <Text of={text === "" ? '""' : text.replace(/[\t\r\n]\s*/g, " ")} most={60} lines />
          </span>
          {" "}
        </span>
      ))}
      {found.hasMore && "…"}
    </span>
  )
}
