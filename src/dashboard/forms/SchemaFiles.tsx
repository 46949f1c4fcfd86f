// Adds a button to the control of a setting that names .proto files or a JSON Schema. The button uploads them.
import type { ComponentChildren } from "preact"
import { useRef, useState } from "preact/hooks"
import { messageOf } from "../state/api.ts"
import { texts } from "../texts.ts"
import { Paragraph } from "../widgets/Text.tsx"
import type { ControlProps } from "./ControlProps.ts"
import { upload } from "./PemFile.tsx"

const withoutDigest = (name: string): string => name.replace(/-[0-9a-f]{12}\./, ".")

interface Props extends ControlProps {
  readonly entry: string
  readonly isList: boolean
  readonly children: ComponentChildren
}

export const SchemaFiles = ({ children, declaration: { key }, enter, entry, isList, ties }: Props) => {
  const chooser = useRef<HTMLInputElement>(null)
  const [error, setError] = useState<string>()
  const choose = async (input: HTMLInputElement) => {
    const files = [...input.files ?? []]
    // The browser would not report the same file again.
    input.value = ""
    setError(undefined)
    const names = (await Promise.all(files.map((file) => upload(file)))).map(({ name }) => name)
    // A new version of a file takes the place of the former one.
    const kept = entry.split("\n").filter((one) => one !== "" && !names.map(withoutDigest).includes(withoutDigest(one)))
    if (names.length > 0) enter([...isList ? kept : [], ...names].join("\n"))
  }
  return (
    <>
      <div class="with-button">
        {children}
        <button type="button" aria-describedby={ties["aria-labelledby"]} onClick={() => chooser.current?.click()}>
          {texts.files.upload}
        </button>
        <input
          ref={chooser}
          type="file"
          name={key}
          accept=".proto,.json"
          multiple={isList}
          hidden
          onChange={(event) => choose(event.currentTarget).catch((thrown) => setError(messageOf(thrown)))}
        />
      </div>
      {error !== undefined && <Paragraph class="help error" role="alert" of={error} />}
    </>
  )
}
