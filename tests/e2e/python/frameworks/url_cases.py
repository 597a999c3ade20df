"""Run by test_frameworks.py. The cases connect to no database."""

import pytest
import sqlalchemy

from pgcursus._connection import DEFAULTS, parse_dsn


@pytest.mark.skipif(sqlalchemy.__version__ == "2.0.0", reason="it predates the present rules for several hosts")
@pytest.mark.parametrize(
    "url",
    [
        "postgresql+psycopg://u:p%40@a:1/d?sslmode=require",
        "postgresql+psycopg://u@[::1]:1/d",
        "postgresql+psycopg://u@/d?host=a&host=b",
        "postgresql+psycopg://u@/d?host=a:1&host=b:2",
        "postgresql+psycopg://u@/d?host=a&host=b:2",
        "postgresql+psycopg://u@c:3/d?host=a&host=b",
        "postgresql+psycopg://u@/d?host=a:1",
        "postgresql+psycopg://u@/d?host=a,b&port=1,2",
        "postgresql+psycopg://u@/d?host=a,b&port=1&port=2",
        "postgresql+psycopg://u@/d?host=/run/a&host=%2Frun%2Fb:2",
        "postgresql+psycopg://u@/d?host=::1&port=1",
        "postgresql+psycopg://u@a/d?options=-c+search_path=x&application_name=a%2Bb&sslmode=",
        "postgresql://u@/d?host=a:1&host=b:2",
    ],
)
def test_a_url_means_the_same_as_in_sqlalchemy(url):
    _, expected = sqlalchemy.create_engine("postgresql+psycopg://").dialect.create_connect_args(
        sqlalchemy.make_url(url)
    )
    expected.pop("context", None)
    assert parse_dsn(url) == DEFAULTS | {name: str(value) for name, value in expected.items()}


def test_a_uri_of_libpq_keeps_a_plus_sign():
    assert parse_dsn("postgresql:///d?password=a+b")["password"] == "a+b"
