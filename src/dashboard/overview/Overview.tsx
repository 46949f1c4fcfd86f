// The first page: the load, what needs attention, and what is set up.
import { Attention } from "./Attention.tsx"
import { Figures } from "./Figures.tsx"
import { FirstStart } from "./FirstStart.tsx"
import { SetUp } from "./SetUp.tsx"

export const Overview = () => (
  <>
    <Figures />
    <Attention />
    <FirstStart />
    <SetUp />
  </>
)
