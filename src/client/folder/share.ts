import { readOperatorKey } from '../../components/keys.ts'
import { provideAppsKey } from './apps.ts'
import type { SiteSettings } from './settings.ts'
import { layout, type SiteFolder } from './site-folder.ts'
import { newVault, withOperator } from './vault.ts'

/** A command may write a secret to any name, so files at the top are taken only if they are listed. */
export const ignoredText = `# Git takes only these files at the top, since any other may hold a secret. Add your own.
/*
!/*/
!/.gitignore
!/.gitattributes
!/*.md
!/*.pub
!/Dockerfile
!/${layout.settings}
!/${layout.sharedConfig}
!/${layout.vault}
!/${layout.rollout}
# These hold keys or the token, or can be made again.
/secrets/
/out/
*.key
*.env
*.token
*.new-tokens
*.iso*
*.img*
*.qcow2*
*.raw*
*.tar
*.app
*.base
*kubeconfig
*.muster-new
.muster-*
`

export function readmeOf({ name }: SiteSettings): string {
  return `# ${name}

This folder is a muster site. In it, every \`muster\` command knows the configuration, the keys and the nodes.

Edit \`${layout.config}\`, run \`muster config apply\`, and commit. Git gets the configuration as \`${layout.sharedConfig}\`,
without its secrets, and those in \`${layout.vault}\`, encrypted for the operators.

**Back up your operator key, which is not in Git.** With it, a clone is the whole site:

\`\`\`
muster site accept --operator-key FILE
\`\`\`

An ISO contains the token: anyone who has it can add machines.
`
}

/** Gives a folder its vault, for the operator key at this path, if the site has one. The next synchronisation writes the files for Git. */
export function startSharing(
  site: SiteFolder,
  path: string | undefined,
  print: (line: string) => void,
): Promise<void> {
  return site.locked(async () => {
    const { vault = newVault() } = site.local()
    const key = path === undefined ? undefined : await readOperatorKey(path)
    await provideAppsKey(site, print)
    await site.changeLocal({ vault: key ? withOperator(vault, key.publicKey, true) : vault })
    if (path === undefined) return
    if (site.stored(path) === layout.operatorKey && site.settings().operatorKey === undefined) return
    await site.useOperatorKey(path)
    await site.changeSettings({ operatorKey: undefined })
  })
}
