// The form for a bridge, with the test of its connection.
import type { BridgeDryRun } from "../../manage/trials/api.ts"
import type { ListedBridge } from "../../manage/bridges/api.ts"
import { useDraft } from "../forms/basis.tsx"
import { Editor } from "../forms/Editor.tsx"
import { Fields, MoreFields, NameField } from "../forms/Fields.tsx"
import type { FormProps } from "../forms/ListOrForm.tsx"
import { Steps, Tester } from "../forms/Tester.tsx"
import { inPath } from "../state/api.ts"
import { useLive } from "../state/live.ts"
import { State } from "../system/State.tsx"
import { texts } from "../texts.ts"
import { Text } from "../widgets/Text.tsx"

const t = texts.bridges

export const BridgeForm = ({ name }: FormProps) => {
  const bridge = useDraft("bridges", name, () => ({ entries: { topics: [{}] } }))
  const hasTls = /^(?:mqtts|wss):/m.test(bridge.text("addresses"))
  const usual = ["addresses", "username", "password", ...hasTls ? ["ca", "certificate", "key"] : [], "topics"]
  const tester = (
    <Tester<BridgeDryRun> words={t.test} path="trials/bridge" of={bridge}>
      {({ addresses }) =>
        addresses.map(({ address, steps }) => (
          <div key={address}>
            {addresses.length > 1 && (
              <h3>
                <Text of={address} />
              </h3>
            )}
            <Steps of={steps} />
          </div>
        ))}
    </Tester>
  )
  return (
    <Editor title={name === undefined ? t.new : t.one(name)} drafts={[bridge]} removal={t.remove} testers={tester}>
      {name !== undefined && <PresentState name={name} />}
      <NameField of={bridge} />
      <Fields of={bridge} names={usual} examples={{ addresses: "mqtts://broker.example" }} />
      <MoreFields of={bridge} besides={usual} />
    </Editor>
  )
}

const PresentState = ({ name }: { readonly name: string }) => {
  const { value } = useLive<ListedBridge>(`bridges/${inPath(name)}`)
  return <div class="inset">{value && <State {...value} />}</div>
}
