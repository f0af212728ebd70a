"""Rate limits that all processes share."""

from dataclasses import dataclass

from . import _limits as limits
from ._caller import Call
from ._client import Client
from ._pending import decides
from ._routes import RESET, TAKE
from ._values import Duration, Name, integer, seconds, text


@dataclass(frozen=True)
class RateDecision:
    """It is true if the call is allowed. Times are seconds."""

    allowed: bool
    remaining: int
    retry_after: float
    """The time until the refused cost would be allowed, or 0."""
    reset_after: float
    """The time until the key has its whole limit again."""

    def __bool__(self) -> bool:
        return self.allowed


class RateLimit:
    def __init__(self, client: Client, name: str, limit: int, window: Duration) -> None:
        self._client = client
        self._limit = integer("limit", limit, 1, limits.MAX_RATE_LIMIT_COST)
        self._fields = {
            "name": text("The rate limit's name", name),
            "limit": limit,
            "window": seconds("window", window, 1, limits.MAX_RATE_LIMIT_WINDOW_MS),
        }

    @decides
    async def take(self, key: Name, cost: int = 1) -> RateDecision:
        """Counts a call, unless it exceeds the key's limit. It is not sent again after an unknown outcome."""
        fields = {**self._fields, "key": text("The key", key), "cost": integer("cost", cost, 0, self._limit)}
        reply = await self._client.call(Call(TAKE, fields))
        return RateDecision(
            reply["allowed"], reply["remaining"], reply["retry_after_ms"] / 1e3, reply["reset_ms"] / 1e3
        )

    async def reset(self, key: Name) -> None:
        """Gives the key its whole limit again."""
        await self._client.call(Call(RESET, {**self._fields, "key": text("The key", key)}))
