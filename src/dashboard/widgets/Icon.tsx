// The small pictures beside the names of the parts. Each is one path on a grid of 24 by 24, and only decorates a word.
import type { PartName } from "../state/route.ts"

const circle = (x: number, y: number, radius: number): string =>
  `M${x - radius} ${y}a${radius} ${radius} 0 1 0 ${2 * radius} 0a${radius} ${radius} 0 1 0 ${-2 * radius} 0`

const paths = {
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  clients: "M7 7h10v10H7zM10 3v4M14 3v4M10 17v4M14 17v4M3 10h4M3 14h4M17 10h4M17 14h4",
  topics: "M4 4h7v4H4zM13 10h7v4h-7zM13 17h7v4h-7zM7.5 8v11H13M7.5 12H13",
  streams: "M3 8l9-4 9 4-9 4zM3 12l9 4 9-4M3 16l9 4 9-4",
  try: "M21 3 3 10l7 4 4 7zM21 3 10 14",
  listeners: "M9 3v5M15 3v5M6 8h12v3a6 6 0 0 1-12 0zM12 17v4",
  access: "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3M12 15v1",
  bridges: "M4 8h16l-4-4M20 16H4l4 4",
  rules: "M4 5h16l-6 8v7l-4-2v-5z",
  plugins: "M4 9h4a3 3 0 1 1 4 0h4v3a3 3 0 1 1 0 4v4H4z",
  cluster: `${circle(12, 6, 3)}${circle(5, 18, 3)}${circle(19, 18, 3)}M10.5 9l-4 6M13.5 9l4 6M8 18h8`,
  settings: `M4 7h8M18 7h2M4 17h2M12 17h8${circle(15, 7, 3)}${circle(9, 17, 3)}`,
  changes: `${circle(12, 12, 9)}M12 7v5l3 2`,
  log: "M5 3h14v18H5zM9 8h6M9 12h6M9 16h3",
  menu: "M4 6h16M4 12h16M4 18h16"
} satisfies Record<PartName | "menu", string>

export const Icon = ({ of }: { readonly of: keyof typeof paths }) => (
  <svg class="icon" viewBox="0 0 24 24" aria-hidden>
    <path d={paths[of]} />
  </svg>
)
