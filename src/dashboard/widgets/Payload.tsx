// Shows a payload in the format that it seems to have, and says if it is cut.
// Invariant: JSON becomes elements, and only bytes with the signature of PNG, JPEG or WebP become an image.
import { useMemo, useState } from "preact/hooks"
import { bytesText } from "../format/numbers.ts"
import { contentOf, toBase64 } from "../format/payload.ts"
import { texts } from "../texts.ts"
import { tellFault } from "./notices.tsx"
import { Text } from "./Text.tsx"

const t = texts.payload

type Bytes = Uint8Array<ArrayBuffer>

interface Props {
  readonly start: Bytes
  readonly size: number
  readonly loadAll: () => Promise<Bytes>
}

/** A larger payload can only be saved. */
const mostShown = 1024 * 1024
/** A longer JSON text is not folded. */
const mostFolded = 65_536

export const save = (name: string, content: Bytes | string): void => {
  const link = document.createElement("a")
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}

export const Payload = ({ loadAll, size, start }: Props) => {
  const [loaded, setLoaded] = useState<{ readonly start: Bytes; readonly all: Bytes }>()
  const bytes = loaded?.start === start ? loaded.all : start
  const isCut = bytes.length < size
  const content = useMemo(() => contentOf(bytes, isCut), [bytes])
  const image = useMemo(() => content.kind === "image" && !isCut && `data:${content.type};base64,${toBase64(bytes)}`, [
    bytes
  ])
  const whole = async () => isCut ? await loadAll() : bytes
  const view = () => {
    // oxlint-disable-next-line react/forbid-dom-props -- the type is one of ours, and the rest is base64
    if (image !== false) return <img src={image} alt={t.kinds.image} />
    if (content.kind === "json" && size <= mostFolded) return <Json value={content.value} depth={0} />
    return <Text of={content.text} most={Infinity} lines />
  }
  return (
    <div class="payload">
      <div class={`content ${content.kind}-content`} tabIndex={0}>{view()}</div>
      <div class="row quiet">
        <span>
          {t.kinds[content.kind]} · {isCut ? t.cut(bytesText(bytes.length), bytesText(size)) : bytesText(size)}
        </span>
        {isCut && size <= mostShown && (
          <button
            class="plain"
            onClick={() => whole().then((all) => setLoaded({ start, all }), tellFault)}
          >
            {t.showAll}
          </button>
        )}
        <button class="plain" onClick={() => whole().then((all) => save("payload.bin", all), tellFault)}>
          {t.save}
        </button>
      </div>
    </div>
  )
}

const Json = ({ depth, name, value }: { readonly name?: string; readonly value: unknown; readonly depth: number }) => {
  const [isOpen, setOpen] = useState(depth < 2)
  const label = name !== undefined && (
    <span class="quiet">
      <Text of={name} />
      {": "}
    </span>
  )
  if (typeof value !== "object" || value === null) {
    const text = typeof value === "string" ? `"${value}"` : String(value)
    return (
      <div>
        {label}
        <span class={`json-${typeof value}`}>
          <Text of={text} most={Infinity} />
        </span>
      </div>
    )
  }
  const entries = Object.entries(value)
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        {label}
        <span class="quiet">{Array.isArray(value) ? t.list(entries.length) : t.object(entries.length)}</span>
      </summary>
      {isOpen && entries.map(([key, inner]) => <Json key={key} name={key} value={inner} depth={depth + 1} />)}
    </details>
  )
}
