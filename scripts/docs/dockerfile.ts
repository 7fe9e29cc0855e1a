import { defaultRecipe, dpkgOptions, packagesOf } from '../../src/os/image/packages.ts'

/** The default root as a Dockerfile, from the lists that mmdebstrap gets. */
export function dockerfile(): string {
  const packages = packagesOf({ ...defaultRecipe, firmware: false })
  const firmware = packagesOf(defaultRecipe).filter((name) => !packages.includes(name))
  const lines = (words: readonly string[]): string => words.map((word) => `      ${word} \\\n`).join('')
  return `# The default root filesystem of muster's image. guides/dockerfile.md shows how to build on it.
# Generated from src/os/image/packages.ts by \`npm run docs\`.
FROM debian:${defaultRecipe.debian}

# muster builds its own initrd.
ENV DEBIAN_FRONTEND=noninteractive INITRD=No

# Documentation, and drivers that most servers do not need. Delete a line to keep its files.
RUN printf '%s\\n' \\
${lines(dpkgOptions(defaultRecipe).map((option) => `'${option}'`))}      >/etc/dpkg/dpkg.cfg.d/muster

# Microcode, and firmware for network cards. Virtual machines need none: --build-arg FIRMWARE=
ARG FIRMWARE="${firmware.join(' ')}"

RUN sed -i 's/^Components: main$/& non-free-firmware/' /etc/apt/sources.list.d/debian.sources \\
 && apt-get update \\
 && apt-get install --yes --no-install-recommends $FIRMWARE \\
${lines(packages)} && apt-get clean \\
 && rm -rf /var/lib/apt/lists/*
`
}
