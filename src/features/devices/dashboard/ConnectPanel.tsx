// Shows how a device connects: host, port, CA and credentials, for mosquitto_pub, Tasmota and ESPHome.
import { useState } from "preact/hooks"
import { isLoopback } from "../../../base/platform/addresses.ts"
import { CaButton } from "../../../dashboard/listeners/Files.tsx"
import { useEntrances, useServerIdentity } from "../../../dashboard/listeners/useEntrance.ts"
import { Command } from "../../../dashboard/widgets/Copy.tsx"
import { plainText, Switch } from "../../../dashboard/widgets/Form.tsx"
import type { NewDevice } from "../onboarding/api.ts"
import { esphomeLines, isTasmotaShortcut, mosquittoLine, tasmotaLines } from "./connectSettings.ts"
import { onboardingTexts as t } from "./onboardingTexts.ts"

const programs = { mosquitto_pub: mosquittoLine, Tasmota: tasmotaLines, ESPHome: esphomeLines }
type Program = keyof typeof programs

/** Without a password, the settings have the word PASSWORD in its place. */
export const ConnectPanel = ({ device }: { readonly device: NewDevice }) => {
  const [program, setProgram] = useState<Program>("mosquitto_pub")
  const [address, setAddress] = useState<string>()
  const [typedHost, setHost] = useState<string>()
  const { authority, hosts = [] } = useServerIdentity()
  const all = useEntrances().filter(({ isWebSocket }) => !isWebSocket)
  // A device is usually on another machine.
  const entrance = all.find((one) => one.address === address) ??
    all.find(({ hasOtherHosts, host }) => hasOtherHosts || !isLoopback(host)) ?? all[0]
  if (entrance === undefined) {
    return (
      <div class="wide onboarding">
        <p class="note">{t.noListener}</p>
        {device.password !== undefined && <Command text={device.password} />}
      </div>
    )
  }
  const host = typedHost ?? (entrance.hasOtherHosts && hosts.find((one) => !isLoopback(one)) || entrance.host)
  const ca = entrance.mayNeedCa ? authority ?? undefined : undefined
  return (
    <div class="wide onboarding">
      <label class="field">
        {t.listener}
        <select value={entrance.address} onChange={(event) => setAddress(event.currentTarget.value)}>
          {all.map((one) => <option key={one.address}>{one.address}</option>)}
        </select>
      </label>
      <label class="field">
        {t.host}
        <input value={host} onInput={(event) => setHost(event.currentTarget.value)} {...plainText} />
      </label>
      {isLoopback(host) && <p class="note warn">{t.onlyLocal}</p>}
      {ca !== undefined && (
        <p class="note row">
          {t.needsCa} <CaButton pem={ca} />
        </p>
      )}
      <Switch
        options={Object.keys(programs).map((one) => [one as Program, one])}
        chosen={program}
        choose={setProgram}
      />
      {program === "Tasmota" && [device.name, device.client_id ?? "", device.password ?? ""].some(isTasmotaShortcut)
        ? <p class="note warn">{t.tasmotaShortcut}</p>
        : <Command text={programs[program]({ ...entrance, host, ca }, device)} />}
      {program === "ESPHome" && entrance.isTls && <p class="note">{t.onlyEsp32}</p>}
      {program === "ESPHome" && entrance.isTls && ca === undefined && <p class="note warn">{t.publicCa}</p>}
      {program !== "mosquitto_pub" && device.topics !== undefined && <p class="note">{t.tasmotaTopics}</p>}
    </div>
  )
}
