// The list of the parts. It stays at the side of a wide screen. On a narrow one, a button in the state line opens it.
import { OwnPassword } from "../access/OwnPassword.tsx"
import { navigationBadges } from "../slots.ts"
import { isLoginByProxy, login, logOut } from "../state/api.ts"
import { useFeatures } from "../state/inUse.ts"
import { type Group, groups, partsIn } from "../state/parts.ts"
import { go, route } from "../state/route.ts"
import { Shared, useShared } from "../state/Shared.ts"
import { Fills } from "../state/Slot.tsx"
import { isDark, switchTheme } from "../state/theme.ts"
import { useKey } from "../state/useKey.ts"
import { texts } from "../texts.ts"
import { Icon } from "../widgets/Icon.tsx"
import { showError } from "../widgets/notices.tsx"
import { Name } from "../widgets/Text.tsx"
import { discardFrame } from "./KeptFrame.tsx"

const t = texts.navigation

const isMenuOpen = new Shared(false)
route.listeners.add(() => isMenuOpen.set(false))

export const MenuButton = () => (
  <button
    class="plain menu"
    aria-label={t.menu}
    aria-expanded={useShared(isMenuOpen)}
    onClick={() => isMenuOpen.set(!isMenuOpen.value)}
  >
    <Icon path="M4 6h16M4 12h16M4 18h16" />
  </button>
)

export const Navigation = () => {
  useFeatures()
  useKey("Escape", () => isMenuOpen.set(false))
  return (
    <nav class={useShared(isMenuOpen) ? "open" : undefined} aria-label={texts.page.parts}>
      <p class="brand">emqttd</p>
      <div class="entries">
        <Entries group="top" />
        <Fills of={navigationBadges} />
      </div>
      {groups.filter((group) => partsIn(group).length > 0).map((group) => (
        <div key={group} class="entries" role="group" aria-label={t[group]}>
          <p aria-hidden>{t[group]}</p>
          <Entries group={group} />
        </div>
      ))}
      <div class="account">
        <p class="quiet">
          <Name of={login.value?.name.replace(/^(?:account|person|proxy) /, "") ?? ""} /> · {login.value?.role}
        </p>
        {/* oxlint-disable-next-line react/forbid-dom-props -- a fixed address */}
        <a class="plain" href="docs">{texts.state.api}</a>
        <button class="plain" onClick={switchTheme}>{useShared(isDark) ? texts.state.light : texts.state.dark}</button>
        <OwnPassword />
        <button
          class="plain"
          hidden={isLoginByProxy()}
          onClick={() => logOut().then(discardFrame, showError)}
        >
          {texts.state.logOut}
        </button>
      </div>
    </nav>
  )
}

const Entries = ({ group }: { readonly group: Group }) => {
  const open = useShared(route).part
  return partsIn(group).map((part) => (
    <button
      key={part.name}
      aria-current={part === open && "page"}
      onClick={() => go(part)}
    >
      <Icon path={part.icon} />
      {part.title}
    </button>
  ))
}
