/** A machine that cannot hear its cluster must not bootstrap another. Every release reads this, and waits for ten years. */
export const joinDelay = '87600h'
