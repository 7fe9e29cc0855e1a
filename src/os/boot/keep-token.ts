import { siteConfigOfMachine } from '../../site-config/site-config.ts'

/**
 * Writes the current token into the site's file, and returns whether that changed it. After a rotation, it is only in
 * the agent's state, which a factory reset deletes.
 */
export function keepToken(root: string, token: string): Promise<boolean> {
  return siteConfigOfMachine(root).replaceToken(token)
}
