// Starts the dashboard. This folder and features/NAME/dashboard/ run in the browser, and import only types and a few
// pure files from the broker. Text of clients reaches the page only as text nodes, through widgets/Text.tsx.
import { render } from "preact"
import { Page } from "./Page.tsx"
import { externalLogins } from "./slots.ts"
import { loadLogin } from "./state/api.ts"
import { ignoreRepeats } from "./state/oneClick.ts"
import { followTheme } from "./state/theme.ts"

followTheme()
ignoreRepeats()
if (!externalLogins.fills.some(({ finish }) => finish() !== undefined)) void loadLogin()
const root = document.getElementById("page") ?? document.body
// The broker has put there why this script may not load.
root.replaceChildren()
render(<Page />, root)
