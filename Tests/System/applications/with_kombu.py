"""kombu: queues by exchange and key, topics, broadcasts, priorities, acknowledgements; with a list of nodes."""

import socket

from kombu import Connection, Exchange, Queue

from . import support

URL = ";".join("redis://127.0.0.1:%d" % port for port in support.PORTS)
OPTIONS = {"socket_connect_timeout": 1, "socket_timeout": 6, "visibility_timeout": 3600}


def drain(connection, until, seconds=10):
    for _ in range(int(seconds * support.SLOWDOWN * 10)):
        if until():
            return
        try:
            connection.drain_events(timeout=0.1)
        except socket.timeout:
            pass
    support.expect(until(), "messages arrive")


def main():
    heard = []

    def consumer(channel, queue, mark):
        return channel.Consumer(queue, accept=["text/plain"], callbacks=[
            lambda body, message: (heard.append((mark, body)), message.ack())])

    topic, everyone = Exchange("news", "topic"), Exchange("everyone", "fanout")
    with Connection(URL, transport_options=OPTIONS) as sender, Connection(URL, transport_options=OPTIONS) as first, \
            Connection(URL, transport_options=OPTIONS) as second:
        sports, all_news = Queue("sports", topic, routing_key="sports.#"), Queue("all", topic, routing_key="#")
        with consumer(first, sports, "sports"), consumer(second, all_news, "all"), \
                consumer(first, Queue("f1", everyone), "f1"), consumer(second, Queue("f2", everyone), "f2"):
            producer = sender.Producer()
            producer.publish("goal", exchange=topic, declare=[topic], routing_key="sports.football")
            producer.publish("rain", exchange=topic, declare=[topic], routing_key="weather")
            drain(first, lambda: ("sports", "goal") in heard)
            drain(second, lambda: len(heard) == 3)
            # A consumer subscribes when it first waits.
            for connection in (first, second):
                try:
                    connection.drain_events(timeout=0.2)
                except socket.timeout:
                    pass
            producer.publish("hello", exchange=everyone, declare=[everyone])
            drain(first, lambda: ("f1", "hello") in heard)
            drain(second, lambda: ("f2", "hello") in heard)
        support.expect(sorted(heard) == [("all", "goal"), ("all", "rain"), ("f1", "hello"), ("f2", "hello"),
                                       ("sports", "goal")], "who heard what: %r" % heard)

        with sender.SimpleQueue("simple") as queue:
            for number in range(20):
                queue.put(number, priority=9 if number == 19 else 0)
            support.expect(queue.qsize() == 20, "a queue's size")
            messages = [queue.get(timeout=5) for _ in range(3)]
            support.expect([message.payload for message in messages] == [0, 1, 2], "the order of messages")
            messages[0].requeue()
            for message in messages[1:]:
                message.ack()
            left = [queue.get(timeout=5).payload for _ in range(18)]
            support.expect(left == [*range(3, 19), 0, 19], "a message that was given back: %r" % left)
