"""Tests cassio's vector tables and LangChain's Cassandra vector store against exact searches in numpy.

    langchain_test.py            $CASS_HOSTS and $CASS_PORT name the nodes

Breaks without it: the indexes and ANN queries that these libraries generate, and the merge of results across nodes."""
import asyncio
import os
import uuid
import warnings

import cassio
import numpy
from cassandra import ConsistencyLevel
from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile
from cassio.table import ClusteredMetadataVectorCassandraTable
from cassio.table.query import Predicate
from langchain_core.embeddings import DeterministicFakeEmbedding

with warnings.catch_warnings():
    warnings.simplefilter('ignore', DeprecationWarning)
    from langchain_community.vectorstores import Cassandra

HOSTS = os.environ.get('CASS_HOSTS', '127.0.0.1').split(',')
KEYSPACE = f'langchain_{uuid.uuid4().hex[:12]}'
EMBEDDING = DeterministicFakeEmbedding(size=24)
TEXTS = [f'note {i}' for i in range(90)]
METADATA = [{'colour': ('red', 'green', 'blue')[i % 3], 'shelf': i % 5} for i in range(len(TEXTS))]
QUESTION = 'Where is the tea?'
QUERY = EMBEDDING.embed_query(QUESTION)
DISTANCES = {
    'COSINE': lambda v: -v.dot(QUERY) / numpy.linalg.norm(v),
    'DOT_PRODUCT': lambda v: -v.dot(QUERY),
    'EUCLIDEAN': lambda v: numpy.linalg.norm(v - QUERY),
}


def check(found, candidates, count, function='COSINE'):
    """Checks that the texts that were found are the `count` candidates nearest to QUERY, in order."""
    expected = sorted(candidates, key=lambda text: DISTANCES[function](numpy.array(EMBEDDING.embed_query(text))))[:count]
    assert found == expected, (function, found, expected)


def contents(documents):
    return [document.page_content for document in documents]


def test_cassio(function):
    table = ClusteredMetadataVectorCassandraTable(
        table=function.lower(), vector_dimension=EMBEDDING.size, vector_similarity_function=function, primary_key_type=['INT', 'INT'])
    for i, text in enumerate(TEXTS):
        table.put(partition_id=i % 4, row_id=i, body_blob=text, vector=EMBEDDING.embed_query(text), metadata=METADATA[i])
    for conditions, candidates in (({}, TEXTS),
                                   ({'partition_id': 1}, TEXTS[1::4]),
                                   ({'partition_id': 0, 'row_id': Predicate('>=', 40)}, TEXTS[40::4]),
                                   ({'partition_id': 0, 'metadata': {'colour': 'red'}}, TEXTS[::12])):
        check([row['body_blob'] for row in table.ann_search(QUERY, n=5, **conditions)], candidates, 5, function)


def test_langchain():
    Cassandra.from_texts(TEXTS, EMBEDDING, METADATA, ids=TEXTS, table_name='notes')
    store = Cassandra(EMBEDDING, table_name='notes')  # The table and its indexes already exist.

    def search(count, **metadata):
        return contents(store.similarity_search(QUESTION, k=count, filter=metadata))

    check(search(7), TEXTS, 7)
    check(search(7, colour='green'), TEXTS[1::3], 7)
    check(search(7, colour='red', shelf=0), TEXTS[::15], 7)
    assert search(7, colour='white') == []
    check(contents(asyncio.run(store.as_retriever(search_kwargs={'k': 3}).ainvoke(QUESTION))), TEXTS, 3)
    check(contents(store.max_marginal_relevance_search(QUESTION, k=3, lambda_mult=1, filter={'shelf': 2})), TEXTS[2::5], 3)
    [(document, score)] = store.similarity_search_with_score(TEXTS[8], k=1)
    assert document.id == TEXTS[8] and abs(score - 1) < 1e-6, (document, score)

    first, second, third = search(3, colour='red')
    store.delete([first])
    store.replace_metadata({second: {'colour': 'white'}})
    assert search(1, colour='red') == [third] and search(7, colour='white') == [second]
    assert store.delete_by_metadata_filter({'colour': 'blue'}) == len(TEXTS[2::3])
    check(search(100), set(TEXTS) - {first, *TEXTS[2::3]}, 100)
    store.clear()
    assert search(7) == []


def main():
    profile = ExecutionProfile(consistency_level=ConsistencyLevel.LOCAL_QUORUM, request_timeout=180)
    with Cluster(HOSTS, port=int(os.environ.get('CASS_PORT', 9042)), execution_profiles={EXEC_PROFILE_DEFAULT: profile},
                 connect_timeout=180, control_connection_timeout=180, max_schema_agreement_wait=180) as cluster:
        session = cluster.connect()
        replication = {'class': 'SimpleStrategy', 'replication_factor': min(2, len(HOSTS))}
        session.execute(f'CREATE KEYSPACE {KEYSPACE} WITH replication = {replication}')
        cassio.init(session=session, keyspace=KEYSPACE)
        for function in DISTANCES:
            test_cassio(function)
        test_langchain()
        session.execute(f'DROP KEYSPACE {KEYSPACE}')
    print('langchain: passed')


main()
