"""Counts the primes below 100,000 in ten tasks."""

import math

from hero_supervisor import App, JobFailed

app = App("primes")


@app.task(timeout=60)
def count_primes(start: int, stop: int) -> int:
    if stop < start:
        raise ValueError("the range is reversed")
    print(f"searching {start} to {stop}")
    return sum(all(n % d for d in range(2, math.isqrt(n) + 1)) for n in range(max(start, 2), stop))


def main() -> None:
    counts = count_primes.map((start, start + 10_000) for start in range(0, 100_000, 10_000))
    print(sum(counts), "primes")
    print("first log:", counts.calls[0].logs(), end="")
    try:
        count_primes.submit(10, 0).result()
    except JobFailed as failure:
        print("failed:", failure.reason)


if __name__ == "__main__":
    main()
