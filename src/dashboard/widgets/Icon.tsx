// A small picture. It is one SVG path on a grid of 24 by 24, and only decorates a word.

export const circle = (x: number, y: number, radius: number): string =>
  `M${x - radius} ${y}a${radius} ${radius} 0 1 0 ${2 * radius} 0a${radius} ${radius} 0 1 0 ${-2 * radius} 0`

export const lock = "M5 11h14v9H5zM8 11V8a4 4 0 0 1 8 0v3M12 15v1"

export const Icon = ({ path }: { readonly path: string }) => (
  <svg class="icon" viewBox="0 0 24 24" aria-hidden>
    <path d={path} />
  </svg>
)
