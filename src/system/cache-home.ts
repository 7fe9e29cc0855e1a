import { homedir } from 'node:os'
import { join } from 'node:path'
import type { Environment } from './proxy.ts'

/** Where a command keeps what it can do without: the cache of its systemd unit, or of the user. */
export function cacheHome({ CACHE_DIRECTORY, XDG_CACHE_HOME, HOME }: Environment): string {
  return CACHE_DIRECTORY ?? join(XDG_CACHE_HOME ?? join(HOME ?? homedir(), '.cache'), 'muster')
}
