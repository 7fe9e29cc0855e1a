import { join } from 'node:path'
import { configPaths, systemPaths } from '../model/layout.ts'
import { type TokenChange, tokenChangeFile } from '../site-config/later-token.ts'
import { siteConfigOfMachine } from '../site-config/site-config.ts'
import { JsonCache } from '../../system/json-cache.ts'

/** How the token has changed since this machine was configured. It needs no running agent. */
export function tokenChangeOf(root: string): Promise<TokenChange | undefined> {
  return new JsonCache<TokenChange>(join(root, systemPaths.config, configPaths.state, tokenChangeFile)).load()
}

/** Writes the current token into the configuration, since a factory reset deletes the agent's state. Returns whether it did. */
export async function keepToken(root: string): Promise<boolean> {
  const change = await tokenChangeOf(root)
  return change !== undefined && siteConfigOfMachine(root).replaceToken(change, root)
}
