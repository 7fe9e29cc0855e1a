export { configRelease, readConfigChunk, receiveConfig } from '../os/site-config/config-release.ts'
export { tokenChangeFile, type TokenChange, withLaterToken } from '../os/site-config/later-token.ts'
export {
  digestOf,
  siteConfigOfAgent,
  siteConfigOfMachine,
  type SiteConfig,
} from '../os/site-config/site-config.ts'
