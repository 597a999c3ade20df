import pytest
from django.db import connection


def query(statement, *parameters):
    with connection.cursor() as cursor:
        cursor.execute(statement, parameters or None)
        return cursor.fetchall()


@pytest.fixture(scope="session")
def django_db_setup(django_db_setup, django_db_blocker):
    """Marks the database that pytest-django has created and migrated."""
    with django_db_blocker.unblock():
        query("SELECT pgcursus.set_test_database()")


@pytest.fixture
def sql(db):
    """For a test that runs in a transaction, which is rolled back."""
    return query


@pytest.fixture
def committing_sql(transactional_db):
    """For a test that commits. Django empties only its own tables afterwards."""
    yield query
    query("SELECT pgcursus.reset_topics()")
