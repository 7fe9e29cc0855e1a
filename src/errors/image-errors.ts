/** Errors about images, the disks that they are written to, and resets: a part of the catalogue in errors.ts. */
export const imageErrors = {
  ERR_IMAGE_TOOLS: {
    message: 'Building an image needs {names}, which could not be installed: {detail}.',
    hint: 'On Debian: apt-get install {packages}.',
    exitCode: 1,
  },
  ERR_IMAGE_RIGHTS: {
    message: 'Only root can build the Debian root of an image.',
    hint: 'Run the build as root once (`sudo npm run image`), then give its cache to yourself (`sudo chown -R $USER .cache`): later builds need no root.',
    exitCode: 1,
  },
  ERR_IMAGE_MIRROR: {
    message: "This machine's package sources name no mirror of Debian {suite}.",
    hint: 'Build on a Debian {suite} machine, or name its mirror in /etc/apt/sources.list.',
    exitCode: 1,
  },
  ERR_IMAGE_COMMAND: {
    message: 'A step of the build failed: {command}: {detail}.',
    hint: 'The previous image is intact. Run `npm run image` again; finished stages are cached.',
    exitCode: 1,
  },
  ERR_IMAGE_CONTENT: {
    message: 'The image cannot be built: {detail}.',
    hint: 'Remove `.cache/image/base-*` to build the Debian root again.',
    exitCode: 1,
  },
  ERR_IMAGE_CHECKOUT: {
    message: 'An image is built from the source of muster, but {path} does not exist.',
    hint: 'Run `npm ci && npm run image` in a checkout of the repository.',
    exitCode: 1,
  },
  ERR_IMAGE_KEY: {
    message: 'The signing key {path} cannot be used: {detail}.',
    hint: 'It must be an Ed25519 key in PEM: `openssl genpkey -algorithm ed25519 -out FILE`.',
    exitCode: 1,
  },
  ERR_IMAGE_CONFIG_SIZE: {
    message: 'The configuration has {bytes} bytes; a medium has room for {most}.',
    hint: 'Let the machine download long files, or put them into the image with `--tree`.',
    exitCode: 4,
  },
  ERR_IMAGE_COMMAND_LINE: {
    message: '--kernel-arguments has {bytes} bytes, but the kernel would read only {most} of them; {detail}.',
    hint: 'Put a configuration on the medium (`--config`), or into the image as `usr/lib/muster/config.d/NAME.yaml` (`--tree`).',
    exitCode: 2,
  },
  ERR_K3S_RELEASE: {
    message: 'k3s {version} cannot be downloaded: {detail}.',
    hint: 'https://github.com/k3s-io/k3s/releases lists what there is. Without the internet, download it elsewhere and name its path, or set $MUSTER_K3S_RELEASES to a mirror.',
    exitCode: 1,
  },
  ERR_IMAGE_UNKNOWN: {
    message: '{path} is not an image of muster: {detail}.',
    hint: '`muster image build` creates `muster.iso`, and the directory `image` with its files.',
    exitCode: 1,
  },
  ERR_DISK: {
    message: 'The disk {disk} failed: {detail}.',
    hint: 'Check the disk and its cable. An interrupted installation does not count, and starts again from the medium.',
    exitCode: 1,
  },
  ERR_DISK_BUSY: {
    message: 'The disk {disk} is in use: {detail}.',
    hint: 'The disk or one of its partitions is mounted or in use (`lsblk`), or another installation is running. An interrupted installation does not count.',
    exitCode: 1,
  },
  ERR_DISK_TOO_SMALL: {
    message: 'The image does not fit on {disk}: {detail} ({size} bytes, {needed} are needed).',
    hint: 'Use a larger disk, or set smaller sizes under `install.partitions`. Nothing was written.',
    exitCode: 1,
  },
  ERR_DISK_NONE: {
    message: 'No disk was chosen: {detail}.',
    hint: 'The table above says why each disk is left out. Name one with `install.device`; `install.wipe: foreign` (`--wipe`) allows muster to overwrite data of other systems. Nothing was written.',
    exitCode: 1,
  },
  ERR_INSTALL_INCOMPLETE: {
    message: 'The configuration of this boot is not complete: {detail}.',
    hint: '`muster machine status` shows each error with its place. Correct it and restart the machine, or run `muster install` to install without these parts. Nothing was written.',
    exitCode: 4,
  },
  ERR_INSTALL_UNSUPPORTED: {
    message: 'The installer cannot do what the configuration asks for: {detail}.',
    hint: 'Change or remove these keys; docs/configuration.md lists what is supported. Nothing was written.',
    exitCode: 4,
  },
  ERR_IMAGE_SOURCE: {
    message: 'The image at {source} cannot be read: {detail}.',
    hint: 'A source is `dir:` with the files of an image, `file:` with a tar of them, or a medium with the directory `muster`.',
    exitCode: 1,
  },
  ERR_IMAGE_UNSIGNED: {
    message: 'The image at {source} is not signed.',
    hint: 'Only signed images are installed. Build it with a key whose public part is in the running image. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_SIGNATURE: {
    message:
      'The image at {source} is not signed with a key that this system trusts, or its manifest was changed.',
    hint: 'Copy the image again from where it was built. If that has another signing key, name the public one: `openssl pkey -in .cache/image/signing.key -pubout -out key.pem` there, then `muster upgrade --key key.pem`. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_DAMAGED: {
    message: '{file} of the image is damaged: {detail}.',
    hint: 'Copy the image again. The running image and the last good one are unchanged.',
    exitCode: 1,
  },
  ERR_IMAGE_ARCHITECTURE: {
    message: 'The image is for another architecture: {detail}.',
    hint: 'Use the image for this architecture. Nothing was changed.',
    exitCode: 1,
  },
  ERR_ESP_FULL: {
    message: 'The boot partition has no room for another entry: {detail}.',
    hint: 'Remove files from the ESP that are not from muster, or reinstall with a larger `install.partitions.efi`. The running image is unchanged.',
    exitCode: 1,
  },
  ERR_IMAGE_EPOCH: {
    message: 'The image is older than this machine accepts: {detail}.',
    hint: 'This machine has run an image with a higher `--epoch`, which rules out older ones. Build with that epoch or a higher one. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_REJECTED: {
    message: 'This machine has already rejected the image: {detail}.',
    hint: 'Use another version; `--force` tries this one again. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_NOT_NEWER: {
    message: 'The image is not newer than what is installed: {detail}.',
    hint: 'Build it with a higher version; `muster rollback` returns to the former one. Nothing was changed.',
    exitCode: 1,
  },
  ERR_IMAGE_UNPROVEN: {
    message: 'Only the running image can become the recovery image, once it is known to be good: {detail}.',
    hint: 'Upgrade to it first, and wait until `muster slots` calls it good. Nothing was changed.',
    exitCode: 3,
  },
  ERR_SLOT_BUSY: {
    message: 'No slot can be overwritten now: {detail}.',
    hint: 'Wait until the running image is known to be good (`muster slots`), or go back with `muster rollback`. Nothing was changed.',
    exitCode: 3,
  },
  ERR_SLOT_TOO_SMALL: {
    message: 'The image does not fit into its slot: {detail}.',
    hint: 'Reinstall with larger slots (`install.partitions.state`). Nothing was changed.',
    exitCode: 1,
  },
  ERR_NOT_INSTALLED: {
    message: 'This is not an installed machine: {detail}.',
    hint: 'Install it from a medium first (`muster install`).',
    exitCode: 1,
  },
  ERR_SERVER_NEEDED: {
    message: 'The image is ready, but this server was not restarted: {detail}',
    hint: 'Run the same command again when `muster wait EtcdRedundant` has returned, or restart the machine yourself.',
    exitCode: 3,
  },
  ERR_IMAGES_BUSY: {
    message: 'Another command is changing the images of this machine (process {pid}).',
    hint: 'Wait until that upgrade or rollback has finished; `muster slots` shows the result. Nothing was changed.',
    exitCode: 1,
  },
  ERR_RELEASE_NOT_READY: {
    message: 'What is rolled out cannot start on this machine now: {detail}.',
    hint: 'The machine gets it ready again by itself; `muster slots` shows what is installed. Nothing was changed.',
    exitCode: 3,
  },
  ERR_NOT_MOUNTED: {
    message: '{path} is not mounted: {detail}.',
    hint: '`journalctl -k -g muster` says why. Whatever is written to {path} now is lost at the next start: repair the partition {partition} or its disk, and restart the machine. Nothing was changed.',
    exitCode: 1,
  },
  ERR_ROLLBACK_NONE: {
    message: 'There is no image to return to: {detail}.',
    hint: '`muster slots` shows what is installed and what is known to be good. Nothing was changed.',
    exitCode: 1,
  },
  ERR_ALREADY_INSTALLED: {
    message: 'The disk {disk} already holds an installation of muster: {detail}.',
    hint: 'Remove the medium and restart the machine; `muster install --force` replaces the installation and all its data.',
    exitCode: 1,
  },
  ERR_IMAGE_KEYS: {
    message: 'No key for verifying images was found: {detail}.',
    hint: 'Public keys are in /usr/lib/muster/image-keys as `*.pem` (Ed25519); `--key FILE` names another one.',
    exitCode: 1,
  },
  ERR_RESET_MEMBER: {
    message:
      'This machine holds data of an etcd member and has not left the cluster: a {level} reset would remove it.',
    hint: 'Start the agent and run `muster leave`; `--force` resets anyway: `data` and `factory` keep this data as a backup, `reinstall` keeps nothing.',
    exitCode: 1,
  },
  ERR_RESET_NOT_LEFT: {
    message:
      'This machine has not left the cluster: a {level} reset would make it a new machine, and its old place would stay taken.',
    hint: 'Start the agent and run `muster leave`; `--force` resets anyway, and the others then miss this machine.',
    exitCode: 1,
  },
  ERR_RESET_NO_MEDIUM: {
    message: 'No attached medium would install this machine again: {detail}.',
    hint: 'Attach a medium of muster whose own configuration says `install.auto: true`, or use `--force` if it comes later or in another way. Nothing was changed.',
    exitCode: 1,
  },
  ERR_SITE_SIGNATURE: {
    message: 'The machines would not take the image at {source}: {detail}.',
    hint: 'They trust the keys of the images that they run. Build it with the same signing key: `.cache/image/signing.key` of the checkout, or `--key FILE`. Nothing was ordered.',
    exitCode: 1,
  },
  ERR_SITE_SKEW: {
    message: 'The machines cannot take this image: {detail}.',
    hint: 'Kubernetes upgrades one minor version at a time, and never back. Nothing was ordered.',
    exitCode: 1,
  },
  ERR_SITE_ARCHITECTURE: {
    message: 'Not all machines can take this image: {detail}.',
    hint: 'Order the image for their architecture, or leave machines out: `--without {name}`. Nothing was ordered.',
    exitCode: 1,
  },
  ERR_SITE_NEWER: {
    message: 'The image is not newer than what the machines run: {detail}.',
    hint: 'Build it with a higher version (`--image-version`), or leave machines out: `--without {name}`. Nothing was ordered.',
    exitCode: 1,
  },
  ERR_SITE_ROOM: {
    message: 'Not all machines have room for this image: {detail}.',
    hint: 'Build a smaller one, install these machines again with larger slots (`install.partitions.state`), or leave them out: `--without {name}`. Nothing was ordered.',
    exitCode: 1,
  },
  ERR_SITE_LEVEL: {
    message: 'The machine that was asked has an older muster, which knows no roll-outs.',
    hint: 'Upgrade this one by itself first, and then give the order there: `muster --host admin@ADDRESS upgrade --source file:PATH --reboot`.',
    exitCode: 1,
  },
  ERR_SITE_ENTRY: {
    message: 'This machine cannot take an image for the others: it does not run one itself.',
    hint: 'Give the order on a machine that was installed from an image of muster: `muster --host admin@ADDRESS upgrade --site SOURCE --key FILE`.',
    exitCode: 1,
  },
  ERR_ROLLOUT_NONE: {
    message: 'Nothing is rolled out here.',
    hint: '`muster upgrade --site SOURCE --key FILE` brings an image to all machines.',
    exitCode: 1,
  },
  ERR_ROLLOUT_REPLACED: {
    message: 'Another order came after this one: {detail}.',
    hint: '`muster upgrade status` shows what is rolled out.',
    exitCode: 1,
  },
} as const
