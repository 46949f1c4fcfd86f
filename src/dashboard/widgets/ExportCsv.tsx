// A button that saves a CSV export of the API, and reports the nodes that it lacks.
import type { Missing } from "../../manage/combining.ts"
import { request, withQuery } from "../state/api.ts"
import { texts } from "../texts.ts"
import { save } from "./Payload.tsx"
import { TaskButton } from "./TaskButton.tsx"

interface Props {
  readonly verb: string
  /** Below /api/v1/. */
  readonly path: string
  readonly query: Readonly<Record<string, string | undefined>>
  readonly file: string
}

const saveCsv = async ({ file, path, query }: Props): Promise<void> => {
  // Excel expects semicolons in countries with a decimal comma.
  const separator = (1.5).toLocaleString().includes(",") ? "semicolon" : "comma"
  const response = await request("GET", withQuery(`api/v1/${path}`, { ...query, bom: "true", separator }))
  save(file, new Uint8Array(await response.arrayBuffer()))
  const missing: ReadonlyArray<Missing> = JSON.parse(response.headers.get("emqttd-missing") ?? "[]")
  if (missing.length > 0) throw new Error(texts.page.missing(missing.map(({ node }) => node)))
}

export const ExportCsv = (props: Props) => <TaskButton verb={props.verb} run={() => saveCsv(props)} />
