"""delay.py DEVICE SECONDS: makes a network device that gives each packet back after that time. Not every kernel has netem."""

import collections, fcntl, os, select, struct, sys, time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x1, 0x1000

device, delay = os.open('/dev/net/tun', os.O_RDWR), float(sys.argv[2])
fcntl.ioctl(device, TUNSETIFF, struct.pack('16sH22x', sys.argv[1].encode(), IFF_TUN | IFF_NO_PI))
if os.fork():
    sys.exit()
os.setsid()
waiting = collections.deque()
while True:
    pause = max(0, waiting[0][0] - time.monotonic()) if waiting else None
    if select.select([device], [], [], pause)[0]:
        packet = os.read(device, 65536)
        waiting.append((time.monotonic() + delay, packet))
    while waiting and waiting[0][0] <= time.monotonic():
        os.write(device, waiting.popleft()[1])
