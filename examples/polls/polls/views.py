"""The public pages: the latest polls, a ballot, and its results."""

from django.db.models import F
from django.shortcuts import get_object_or_404, redirect
from django.utils import timezone
from django.views import generic
from django.views.decorators.http import require_POST

from polls.models import Choice, Question


class Published:
    def get_queryset(self):
        return Question.objects.filter(published__lte=timezone.now()).order_by("-published")


class Index(Published, generic.ListView):
    paginate_by = 10


class Detail(Published, generic.DetailView):
    pass


class Results(Published, generic.DetailView):
    template_name_suffix = "_results"


@require_POST
def vote(request, pk):
    choice = get_object_or_404(Choice, question=pk, pk=request.POST.get("choice"))
    choice.votes = F("votes") + 1
    choice.save()
    return redirect("results", pk)
