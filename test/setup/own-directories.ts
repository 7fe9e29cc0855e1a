import { fileURLToPath } from 'node:url'

const inCache = (name: string): string => fileURLToPath(new URL(`../../.cache/${name}`, import.meta.url))

// The tests start Node thousands of times. With the cache, each start takes half the time.
process.env['NODE_COMPILE_CACHE'] ??= inCache('compiled')

// Every site folder leaves a copy of its keys there.
process.env['XDG_CONFIG_HOME'] = inCache('config')
