"""The differences from mosquitto that the comparison accepts. Each value is the name of a row in the manual.

Where one applies, a script treats mosquitto so that it behaves as we do. All that follows is then compared exactly.
"""

from enum import Enum


class Accepted(Enum):
    SESSION_STAYS = "a client moves to another host"
    TAKEOVER_WILL = "a client resumes its session while its old connection is open"
    WILLS_WAIT = "the broker stops"
    DOWNTIME = "one of several brokers is down"
    LAST_SECOND = "the broker is killed"
    ORDER_OF_TOPICS = "messages have different topics"
    ONE_COPY = "a client's subscriptions overlap"
    NAMESAKE = "a user is removed"
    RETAINED_OUTLIVES_RIGHT = "a user loses the right to a topic"
    NO_SUBSCRIBERS = "nobody has subscribed to an MQTT 5 client's message"
    REASON = "the broker disconnects an MQTT 5 client"
