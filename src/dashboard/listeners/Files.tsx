// The certificates and keys in the store. The card is hidden while there are none.
import type { FilesList, ListedFile } from "../../manage/files/api.ts"
import { isOwnCa } from "../forms/PemFile.tsx"
import { inPath } from "../state/api.ts"
import { change, useLive } from "../state/live.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { ctl } from "../widgets/Copy.tsx"
import { Action } from "../widgets/Dialog.tsx"
import { save } from "../widgets/Payload.tsx"
import { Table } from "../widgets/Table.tsx"
import { Text, Time } from "../widgets/Text.tsx"
import { useServerIdentity } from "./useEntrance.ts"

const t = texts.files
const c = texts.columns

export const CaButton = ({ pem }: { readonly pem: string }) => (
  <button
    type="button"
    onClick={() => save("emqttd-ca.crt", pem)}
  >
    {t.downloadCa}
  </button>
)

const contentOf = ({ certificate, contains }: ListedFile): string =>
  contains.map((one) => t.contents[one]).join(", ") +
  (certificate ? `: ${certificate.names.join(", ") || certificate.subject}` : "")

/** Clients trust the CA, so the page does not offer to delete it. */
const actionFor = (file: ListedFile) =>
  file.used_by.length === 0 && !isOwnCa(file) && (
    <Action
      words={t.remove}
      subject={file.name}
      isDangerous
      run={() => change("DELETE", `files/${inPath(file.name)}`)}
    />
  )

export const Files = () => {
  const files = useLive<FilesList>("files").value?.files ?? []
  const ca = useServerIdentity().authority
  return files.length === 0 ? null : (
    <Card
      title={t.title}
      count={files.length}
      command={ctl("files", "list")}
      tools={ca && <CaButton pem={ca} />}
    >
      <Table
        stacks
        rows={files}
        keyOf={(row) => row.name}
        columns={[
          { title: c.name, cell: (row) => row.name },
          {
            title: t.content,
            cell: (row) =>
              isOwnCa(row)
                ? row.name.startsWith("emqttd-client-") ? t.clientCa : t.ownCa
                : <Text of={contentOf(row)} most={64} />
          },
          { title: c.expires, cell: ({ certificate }) => certificate && <Time at={certificate.expires_at} /> },
          { title: t.usedBy, cell: (row) => row.used_by.join(", ") || "–" }
        ]}
        actions={actionFor}
      />
    </Card>
  )
}
