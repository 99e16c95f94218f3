"""The site's views."""

import logging

from django.contrib.auth.decorators import login_required
from django.core.cache import cache
from django.db import DatabaseError
from django.shortcuts import get_object_or_404, redirect, render
from django.views.decorators.http import require_POST

from reading import queries
from reading.models import Author, Story

logger = logging.getLogger(__name__)


def home(request):
    context = {"most_read": cache.get("most-read"), "stories": Story.objects.select_related("author").order_by("title")}
    if request.user.is_authenticated:
        context["places"] = request.user.places.select_related("story")
        context["followed"] = context["stories"].filter(author__followers=request.user)
        context["opened"] = queries.opened_this_week(request.user)
    return render(request, "home.html", context)


def chapter(request, slug, number):
    key = queries.chapter_key(slug, number)
    found = cache.get(key)
    status = "Redis; hit" if found else "Redis; fwd=miss"  # RFC 9211
    if not found:
        found = get_object_or_404(queries.chapters(), story__slug=slug, number=number)
        cache.set(key, found)
    context = {"chapter": found}
    if request.user.is_authenticated:
        try:
            queries.record(request.user, found)
        except DatabaseError:
            logger.exception("cannot record the view of %s; it may not have been counted", key)
        context["follows"] = request.user.follows.contains(found.story.author)
    response = render(request, "chapter.html", context)
    response["Cache-Status"] = status
    return response


@login_required
@require_POST
def follow(request, author):
    followers = get_object_or_404(Author, pk=author).followers
    if "follow" in request.POST:
        followers.add(request.user)
    else:
        followers.remove(request.user)
    return redirect("home")
