import type { Rule } from '../../../config/index.ts'
import { flagValuesRule } from '../../../config/index.ts'
import { foreseenFaults } from '../../install/foreseen-faults.ts'
import { checkDns } from './dns.ts'
import { readK3sConfig } from './k3s-config.ts'
import { checkK3sFiles } from './k3s-files.ts'
import { checkLoginFile } from './login-files.ts'
import { checkNetworkdFile } from './networkd-files.ts'
import { checkNetworkdLinks } from './networkd-links.ts'
import { siteOf } from './site.ts'
import { checkStorage } from './storage.ts'
import { checkSystemdFiles } from './systemd-files.ts'

/**
 * Checks the files and flags of a configuration as the programs that read them would. An error is certain to fail. A
 * warning may lock the operator out, lose data or keep k3s from running. There is no mere advice.
 */
export const siteFilesRule: Rule = (config, written = []) => {
  const site = siteOf(config)
  const inFiles = readK3sConfig(site)
  const flags = [...written, ...inFiles.flags]
  return [
    ...foreseenFaults(config),
    ...inFiles.faults,
    ...flagValuesRule(config, flags),
    ...checkK3sFiles(site, flags),
    ...checkStorage(site, flags),
    ...checkSystemdFiles(site),
    ...checkNetworkdLinks(site),
    ...checkDns(site, flags),
    ...site.files.flatMap((file) => [...checkNetworkdFile(file), ...checkLoginFile(file, site)]),
  ]
}
