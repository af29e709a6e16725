"""Django Channels: messages to single channels and to groups, with channels_redis."""

import asyncio

from channels_redis.core import RedisChannelLayer

from . import support

options = support.settings("Django Channels")["CHANNEL_LAYERS"]["default"]["CONFIG"]


async def talk():
    here, there = RedisChannelLayer(**options), RedisChannelLayer(**options, capacity=100)
    channels = [await here.new_channel() for _ in range(20)]
    waiting = [asyncio.create_task(here.receive(channel)) for channel in channels]
    for number, channel in enumerate(channels):
        await there.send(channel, {"type": "single", "number": number})
    received = await asyncio.wait_for(asyncio.gather(*waiting), 10 * support.SLOWDOWN)
    support.expect([message["number"] for message in received] == list(range(20)), "messages to single channels")

    for channel in channels:
        await here.group_add("room", channel)
    await here.group_discard("room", channels[0])
    for number in range(20):
        await there.group_send("room", {"type": "group", "number": number})
    for channel in channels[1:]:
        received = [await asyncio.wait_for(here.receive(channel), 10 * support.SLOWDOWN) for _ in range(20)]
        support.expect([message["number"] for message in received] == list(range(20)), "messages to a group, in order")
    try:
        await asyncio.wait_for(here.receive(channels[0]), 0.3)
        support.expect(False, "a channel that has left the group hears nothing")
    except asyncio.TimeoutError:
        pass
    for layer in (here, there):
        await layer.close_pools()


def main():
    asyncio.run(talk())
