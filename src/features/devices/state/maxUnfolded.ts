// The dashboard may load this.

/** Lists fold the ids that came once, unless they are so few. Those are often the first devices of a new broker. */
export const maxUnfolded = 3
