import { tokenRule } from '../agent/token-config.ts'
import type { ConfigReading, ConfigSource, Rule } from '../config/index.ts'
import { flagValuesRule, readConfig } from '../config/index.ts'
import { loginRule } from '../os/image/login-rule.ts'
import { machineRule } from '../os/image/machine-rule.ts'
import { installRule } from '../os/install/install-options.ts'

/** What will apply a configuration. `either`: a machine with muster's image, or an agent on a system with its own accounts. */
export type ConfigTarget = 'machine' | 'agent' | 'either'

const loginRuleIfInstalled: Rule = (config) =>
  loginRule(config).filter(({ path }) => path !== '' || config.machine.install !== undefined)

const rules: Readonly<Record<ConfigTarget, readonly Rule[]>> = {
  machine: [installRule, tokenRule, loginRule, machineRule],
  either: [installRule, tokenRule, loginRuleIfInstalled, machineRule],
  agent: [tokenRule, flagValuesRule],
}

/**
 * Reports all that the installer, a boot or the agent would refuse. Every command that takes a new configuration calls
 * this, so that they agree.
 */
export function validateConfig(
  sources: readonly ConfigSource[],
  target: ConfigTarget = 'machine',
  more: readonly Rule[] = [],
): ConfigReading {
  return readConfig(sources, target === 'agent' ? 'agent' : 'machine', [...rules[target], ...more], 'new')
}
