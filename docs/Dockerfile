# The default root filesystem of muster's image. guides/dockerfile.md shows how to build on it.
# Generated from src/os/image/packages.ts by `npm run docs`.
FROM debian:13

# muster builds its own initrd.
ENV DEBIAN_FRONTEND=noninteractive INITRD=No

# Documentation, and drivers that most servers do not need. Delete a line to keep its files.
RUN printf '%s\n' \
      'path-exclude=/usr/share/doc/*' \
      'path-exclude=/usr/share/man/*' \
      'path-exclude=/usr/share/info/*' \
      'path-exclude=/usr/share/locale/*' \
      'path-exclude=/usr/share/lintian/*' \
      'path-exclude=/usr/share/bash-completion/*' \
      'path-exclude=/usr/share/zsh/*' \
      'path-exclude=/usr/share/bug/*' \
      'path-exclude=/usr/lib/debug/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/gpu/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/media/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/sound/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/staging/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/iio/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/infiniband/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/bluetooth/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/isdn/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/comedi/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/video/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/nfc/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/gnss/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/pcmcia/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/parport/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/mtd/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/w1/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/leds/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/greybus/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/soundwire/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/thunderbolt/*' \
      'path-exclude=/usr/lib/modules/*/kernel/sound/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/net/wireless/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/net/can/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/net/wwan/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/input/joystick/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/input/tablet/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/input/touchscreen/*' \
      'path-exclude=/usr/lib/modules/*/kernel/drivers/scsi/pcmcia/*' \
      'path-exclude=/usr/lib/modules/*/kernel/net/bluetooth/*' \
      'path-exclude=/usr/lib/modules/*/kernel/net/mac80211/*' \
      'path-exclude=/usr/lib/modules/*/kernel/net/wireless/*' \
      'path-exclude=/usr/lib/modules/*/kernel/net/nfc/*' \
      'path-exclude=/usr/lib/modules/*/kernel/net/can/*' \
      'path-exclude=/usr/lib/firmware/rtlwifi/*' \
      'path-exclude=/usr/lib/firmware/rtw88/*' \
      'path-exclude=/usr/lib/firmware/rtw89/*' \
      'path-exclude=/usr/lib/firmware/rtl_bt/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/ocfs2/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/gfs2/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/jfs/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/ubifs/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/jffs2/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/reiserfs/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/hfs/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/hfsplus/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/affs/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/ufs/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/nilfs2/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/coda/*' \
      'path-exclude=/usr/lib/modules/*/kernel/fs/afs/*' \
      'path-include=/usr/share/doc/*/copyright' \
      'path-include=/usr/lib/modules/*/kernel/net/wireless/cfg80211.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/gnss/gnss.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/mtd/mtd.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/pcmcia/pcmcia.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/pcmcia/pcmcia_core.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/gpu/drm/virtio/virtio-gpu.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/gpu/drm/drm.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/gpu/drm/drm_kms_helper.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/gpu/drm/drm_shmem_helper.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/gpu/drm/bridge/aux-*bridge.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/iio/industrialio.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/iio/adc/qcom-vadc-common.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/parport/parport.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/w1/wire.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/leds/led-class-multicolor.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/leds/trigger/ledtrig-audio.ko*' \
      'path-include=/usr/lib/modules/*/kernel/drivers/video/backlight/apple_bl.ko*' \
      'path-exclude=/usr/lib/modules/*/nvme*-rdma.ko*' \
      'path-exclude=/usr/lib/modules/*/rpcrdma.ko*' \
      'path-exclude=/usr/lib/modules/*/rds_rdma.ko*' \
      'path-exclude=/usr/lib/modules/*/9pnet_rdma.ko*' \
      'path-exclude=/usr/lib/modules/*/smc.ko*' \
      'path-exclude=/usr/lib/modules/*/smc_diag.ko*' \
      'path-exclude=/usr/lib/modules/*/regmap-sdw*.ko*' \
      'path-exclude=/usr/lib/modules/*/cs42l43-sdw.ko*' \
      'path-exclude=/usr/lib/modules/*/u_audio.ko*' \
      'path-exclude=/usr/lib/modules/*/usb_f_uac?.ko*' \
      'path-exclude=/usr/lib/modules/*/usb_f_midi.ko*' \
      'path-exclude=/usr/lib/modules/*/usb_f_uvc.ko*' \
      'path-exclude=/usr/lib/modules/*/hid-prodikeys.ko*' \
      'path-exclude=/usr/lib/modules/*/hid-picolcd.ko*' \
      'path-exclude=/usr/lib/modules/*/thinkpad_acpi.ko*' \
      'path-exclude=/usr/lib/modules/*/rsi_*.ko*' \
      'path-exclude=/usr/lib/modules/*/thunderbolt?net.ko*' \
      'path-exclude=/usr/lib/modules/*/spi-mtk-snfi.ko*' \
      >/etc/dpkg/dpkg.cfg.d/muster

# Microcode, and firmware for network cards. Virtual machines need none: --build-arg FIRMWARE=
ARG FIRMWARE="amd64-microcode firmware-bnx2 firmware-bnx2x firmware-intel-misc firmware-misc-nonfree firmware-realtek intel-microcode"

RUN sed -i 's/^Components: main$/& non-free-firmware/' /etc/apt/sources.list.d/debian.sources \
 && apt-get update \
 && apt-get install --yes --no-install-recommends $FIRMWARE \
      apparmor \
      busybox-static \
      ca-certificates \
      conntrack \
      cryptsetup-bin \
      curl \
      dbus \
      dmsetup \
      dosfstools \
      e2fsprogs \
      efibootmgr \
      ethtool \
      fdisk \
      iproute2 \
      iptables \
      iputils-ping \
      keepalived \
      kmod \
      less \
      libpam-systemd \
      linux-image-amd64 \
      login \
      mtools \
      nano-tiny \
      nftables \
      openssh-server \
      procps \
      qemu-guest-agent \
      restic \
      sudo \
      systemd \
      systemd-boot \
      systemd-boot-efi \
      systemd-resolved \
      systemd-sysv \
      systemd-timesyncd \
      tpm2-tools \
      tzdata \
      tzdata-legacy \
      udev \
      xfsprogs \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/*
