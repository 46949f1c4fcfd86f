// Switches a part between its list and the form for one of its rows, as the address says.
import type { ComponentChildren, FunctionComponent } from "preact"
import { isOpen, mayUse } from "../state/api.ts"
import { go, route } from "../state/route.ts"
import { useShared } from "../state/Shared.ts"
import { texts } from "../texts.ts"
import { Card } from "../widgets/Card.tsx"
import { NameLink, Paragraph } from "../widgets/Text.tsx"
import { useBasis, WithBasis } from "./basis.tsx"
import { namesOf } from "./draft.ts"

/** Without a name, the form is for a new table. */
export interface FormProps {
  readonly name: string | undefined
}

interface Props {
  /** The tables of the form are `[kind.NAME]`. */
  readonly kind: string
  readonly form: FunctionComponent<FormProps>
  readonly children: ComponentChildren
}

export const ListOrForm = ({ children, ...props }: Props) => {
  const { parameters, subject } = useShared(route)
  if (!isOpen("config") || (subject === undefined && parameters.get("form") !== "new")) return <>{children}</>
  return (
    <WithBasis key={String(parameters)}>
      <KnownForm {...props} name={subject} />
    </WithBasis>
  )
}

const KnownForm = ({ form: Form, kind, name }: Omit<Props, "children"> & FormProps) => {
  const names = namesOf(useBasis(), kind)
  if (name === undefined || names.includes(name)) return <Form name={name} />
  return (
    <Card
      title={texts.editor.unknown}
      tools={<button onClick={() => go(route.value.part)}>{texts.page.close}</button>}
    >
      <Paragraph class="empty" of={texts.editor.noTable(`${kind}.${name}`)} />
    </Card>
  )
}

interface LinkProps {
  /** Tells the forms of a part apart, if it has several. */
  readonly parameters?: Readonly<Record<string, string>>
}

export const AddButton = (
  { isMinor, parameters, verb }: LinkProps & { readonly verb: string; readonly isMinor?: boolean }
) =>
  !mayUse("PATCH", "config") ? null : (
    <button
      class={isMinor ? undefined : "primary"}
      onClick={() => go(route.value.part, undefined, { ...parameters, form: "new" })}
    >
      {verb}
    </button>
  )

export const FormLink = ({ name, parameters }: LinkProps & { readonly name: string }) => (
  <NameLink
    of={name}
    open={() => go(route.value.part, name, parameters)}
  />
)
