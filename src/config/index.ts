/** The public interface of this folder, which turns cloud-config text into a checked `AgentConfig`. */
export { keyListsOf, usersWithPassword } from './access.ts'
export type { AgentConfig, MachineConfig } from './agent-config.ts'
export type { ApiAddressConfig } from './api-address.ts'
export { quoted } from './cloud-init.ts'
export { defaults } from './defaults.ts'
export { formatDiagnostic } from './diagnostics.ts'
export type { Diagnostic, RuleViolation } from './diagnostics.ts'
export { secretKeysIn } from './exposure.ts'
export { hideValues, revealValues } from './hidden-values.ts'
export { configSchema } from './json-schema.ts'
export {
  configForNewMachine,
  essenceOf,
  forFirstMachines,
  joinDelayMs,
  mayBootstrap,
  joinOnly,
  withSettings,
  withoutJoinDelay,
  withoutLastDay,
} from './new-machine.ts'
export { unsupportedKairosKey } from './kairos-unsupported.ts'
export { type RegistryAuthBlock, registryAuthFault, registryAuthSchema } from './schema/registry-auth.ts'
export { overlayFaults } from './networks.ts'
export { peerMultiaddr, relayAddress } from './peers.ts'
export type { ConfigSource } from './positions.ts'
export { asWarnings, everyConfig, readConfig } from './read.ts'
export type { ConfigReading, Rule } from './read.ts'
export { operatorKeyPattern, withoutCredentials, withoutSecrets } from './secrets.ts'
export { actionFor, type ChangeAction, changedFiles, changesAccounts, strongest } from './change.ts'
export { ownDigestOf, type RuleOutcome } from './machine-rules.ts'
export { machineKeysChanged, siteChanges } from './site-file.ts'
export type { SiteChange } from './site-file.ts'
export { siteFileOf, siteText, withSiteFile } from './site-file.ts'
export type { StageStep, StepFile, StepUnits } from './schema/stages.ts'
export type { User, WriteFile } from './schema/system.ts'
export { isK3sFile, k3sValueIn } from './foreign-k3s.ts'
export { k3sEnvironmentFiles, parseEnvironment, withEnvironmentFiles } from './k3s-environment.ts'
export type { WrittenFlag } from './k3s-args.ts'
export { isKnownFlag, isOwnedFlag, isServerFlag, meantFlag, secretFlagAdvice } from './k3s-flags.ts'
export { flagValueFault, flagValuesRule } from './k3s-values.ts'
export { closest } from './suggest.ts'
export { renderTemplate } from './template.ts'
export { dataPathOf, unsupportedK3s } from './k3s-flags.ts'
export { readSeed } from './seed/read-seed.ts'
export { unwrapVolume } from './seed/user-data.ts'
export { placeholderMessage, placeholdersIn } from './placeholders.ts'
export { fileSettingsOf, withSpec } from './spec-file.ts'
