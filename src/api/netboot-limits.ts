/** Bounds of a window for network boot. One that is forgotten must end automatically. */
export const netbootLimits = { machines: 1_000, seconds: 604_800 } as const
